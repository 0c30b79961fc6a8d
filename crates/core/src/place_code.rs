//! The common spellings of a place. Packs say `EU-DE` and `UK`, while logins, proxies and shops say `de`, `DEU` or `GB`.
//!
//! A pack of schema 2 names its own `codes`. These tables serve items, tokens, packs of schema 1, and codes of three
//! letters.

use std::collections::BTreeSet;

use crate::ids::Jurisdiction;

/// The countries of ISO 3166-1, and Kosovo: each code of two letters, followed by the one of three.
const COUNTRIES: &str = "\
    ADAND AEARE AFAFG AGATG AIAIA ALALB AMARM AOAGO AQATA ARARG ASASM ATAUT AUAUS AWABW AXALA AZAZE \
    BABIH BBBRB BDBGD BEBEL BFBFA BGBGR BHBHR BIBDI BJBEN BLBLM BMBMU BNBRN BOBOL BQBES BRBRA BSBHS \
    BTBTN BVBVT BWBWA BYBLR BZBLZ CACAN CCCCK CDCOD CFCAF CGCOG CHCHE CICIV CKCOK CLCHL CMCMR CNCHN \
    COCOL CRCRI CUCUB CVCPV CWCUW CXCXR CYCYP CZCZE DEDEU DJDJI DKDNK DMDMA DODOM DZDZA ECECU EEEST \
    EGEGY EHESH ERERI ESESP ETETH FIFIN FJFJI FKFLK FMFSM FOFRO FRFRA GAGAB GBGBR GDGRD GEGEO GFGUF \
    GGGGY GHGHA GIGIB GLGRL GMGMB GNGIN GPGLP GQGNQ GRGRC GSSGS GTGTM GUGUM GWGNB GYGUY HKHKG HMHMD \
    HNHND HRHRV HTHTI HUHUN IDIDN IEIRL ILISR IMIMN ININD IOIOT IQIRQ IRIRN ISISL ITITA JEJEY JMJAM \
    JOJOR JPJPN KEKEN KGKGZ KHKHM KIKIR KMCOM KNKNA KPPRK KRKOR KWKWT KYCYM KZKAZ LALAO LBLBN LCLCA \
    LILIE LKLKA LRLBR LSLSO LTLTU LULUX LVLVA LYLBY MAMAR MCMCO MDMDA MEMNE MFMAF MGMDG MHMHL MKMKD \
    MLMLI MMMMR MNMNG MOMAC MPMNP MQMTQ MRMRT MSMSR MTMLT MUMUS MVMDV MWMWI MXMEX MYMYS MZMOZ NANAM \
    NCNCL NENER NFNFK NGNGA NINIC NLNLD NONOR NPNPL NRNRU NUNIU NZNZL OMOMN PAPAN PEPER PFPYF PGPNG \
    PHPHL PKPAK PLPOL PMSPM PNPCN PRPRI PSPSE PTPRT PWPLW PYPRY QAQAT REREU ROROU RSSRB RURUS RWRWA \
    SASAU SBSLB SCSYC SDSDN SESWE SGSGP SHSHN SISVN SJSJM SKSVK SLSLE SMSMR SNSEN SOSOM SRSUR SSSSD \
    STSTP SVSLV SXSXM SYSYR SZSWZ TCTCA TDTCD TFATF TGTGO THTHA TJTJK TKTKL TLTLS TMTKM TNTUN TOTON \
    TRTUR TTTTO TVTUV TWTWN TZTZA UAUKR UGUGA UMUMI USUSA UYURY UZUZB VAVAT VCVCT VEVEN VGVGB VIVIR \
    VNVNM VUVUT WFWLF WSWSM YEYEM YTMYT ZAZAF ZMZMB ZWZWE XKXKX";
/// The places whose law holds in countries and territories with codes of their own.
const PARTS: [(&str, &str); 4] = [
    ("EU", "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MT NL PL PT RO SE SI SK"),
    ("EU-FI", "AX"),
    ("EU-FR", "GF GP MF MQ RE YT"),
    ("US", "AS GU MP PR UM VI"),
];

/// Returns the code of two letters for a country's code of two or three.
fn find_country(code: &str) -> Option<&'static str> {
    const ENTRY_BYTES: usize = "ADAND ".len();

    // Each request with a home comes here, so the text is not split.
    let starts = (0..COUNTRIES.len()).step_by(ENTRY_BYTES);
    let mut countries = starts.filter_map(|at| COUNTRIES.get(at..at + 5)?.split_at_checked(2));
    countries.find(|(two, three)| code == *two || code == *three).map(|(two, _)| two)
}

/// Iterates over the codes of countries whose canonical spelling is another one.
pub(crate) fn respelled_codes() -> impl Iterator<Item = Jurisdiction> {
    let codes = PARTS.iter().flat_map(|(_, parts)| parts.split(' ')).chain(["EL", "GB"]);
    codes.filter_map(|code| code.parse().ok())
}

fn split_country(code: &str) -> (&str, &str) {
    code.split_at(code.find('-').unwrap_or(code.len()))
}

impl Jurisdiction {
    /// Returns the code in capitals.
    pub(crate) fn to_capitals(&self) -> Self {
        Self::new(self.as_str().to_ascii_uppercase()).unwrap_or_else(|_| self.clone())
    }

    /// Returns the code in capitals, with two letters for the country: `usa-ca` becomes `US-CA`.
    pub(crate) fn to_two_letters(&self) -> Self {
        let capitals = self.to_capitals();
        let (first, rest) = split_country(capitals.as_str());
        let country = Some(first).filter(|code| code.len() == 3).and_then(find_country);
        country.and_then(|country| Self::new(format!("{country}{rest}")).ok()).unwrap_or(capitals)
    }

    /// Returns the spelling of the default packs: `de-by` becomes `EU-DE-BY`. An unknown code only gets capitals.
    pub fn to_canonical(&self) -> Self {
        let short = self.to_two_letters();
        let (first, rest) = split_country(short.as_str());
        let country = match first {
            "GB" => "UK",
            "EL" => "GR",
            other => other,
        };
        let text =
            match PARTS.iter().find(|(_, parts)| parts.split(' ').any(|part| part == country)) {
                Some((whole, _)) => format!("{whole}-{country}{rest}"),
                None => format!("{country}{rest}"),
            };
        Self::new(text).unwrap_or_else(|_| self.clone())
    }

    /// Returns true if this is `place` or a part of it, however both are spelled.
    pub fn is_within(&self, place: &Self) -> bool {
        let place = place.to_canonical();
        self.to_canonical().prefixes().any(|prefix| prefix == place.as_str())
    }

    /// Returns the other codes by which apps name this place or its territories: `AX` and `FI` for `EU-FI`, and `DE-BY`
    /// for `EU-DE-BY`.
    pub fn list_other_codes(&self) -> BTreeSet<Self> {
        let canonical = self.to_canonical();
        let mut codes = BTreeSet::from([canonical.clone()]);
        for short in respelled_codes() {
            if short.is_within(self) {
                codes.insert(short);
            } else if let Some(part) =
                canonical.as_str().strip_prefix(&format!("{}-", short.to_canonical()))
            {
                codes.extend(Self::new(format!("{short}-{part}")));
            }
        }
        codes.remove(&self.to_capitals());
        codes
    }

    /// Returns the canonical code of the place's country: `US` for `US-CA`, and `EU-DE` for `DE-BY`.
    pub fn to_country(&self) -> String {
        let place = self.to_canonical();
        place.prefixes().filter(|code| *code != "EU").last().unwrap_or("EU").to_owned()
    }

    /// Returns true if the code begins with that of a country or of the EU.
    pub fn has_country_code(&self) -> bool {
        let is_country = |code| matches!(code, "EU" | "UK") || find_country(code).is_some();
        self.to_canonical().prefixes().last().is_some_and(is_country)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_lead_to_the_one_of_the_packs() {
        let place = |text: &str| Jurisdiction::new(text).unwrap();
        let spellings = "DE=EU-DE deu=EU-DE eu-de=EU-DE de-BY=EU-DE-BY gb=UK GBR=UK EL=EU-GR RE=EU-FR-RE \
                         usa-ca=US-CA CA=CA US-DE=US-DE mars=MARS";
        for (written, expected) in spellings.split(' ').filter_map(|pair| pair.split_once('=')) {
            assert_eq!(place(written).to_canonical(), place(expected));
            assert_eq!(place(written).has_country_code(), written != "mars");
        }
        assert!(place("at").is_within(&place("EU")) && !place("US-DE").is_within(&place("DE")));
    }
}
