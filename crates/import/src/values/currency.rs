//! Currencies, as codes of ISO 4217.

use super::text::narrow_char;

const CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN BZD \
    CAD CDF CHF CLP CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD HKD \
    HNL HRK HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD \
    MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON \
    RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SVC SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX \
    USD UYU UZS VED VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG";
/// Signs in upper case. `$`, `¥` and `kr` are absent, because each names several currencies.
const SIGNS: [(&str, &str); 15] = [
    ("€", "EUR"),
    ("EURO", "EUR"),
    ("£", "GBP"),
    ("US$", "USD"),
    ("CA$", "CAD"),
    ("A$", "AUD"),
    ("R$", "BRL"),
    ("₹", "INR"),
    ("ZŁ", "PLN"),
    ("KČ", "CZK"),
    ("₺", "TRY"),
    ("₽", "RUB"),
    ("RUR", "RUB"),
    ("₩", "KRW"),
    ("円", "JPY"),
];
/// The currencies with three decimals.
pub(crate) const MILLI_CURRENCIES: &str = "BHD IQD JOD KWD LYD OMR TND";
/// The currencies whose prices have no decimals.
pub(crate) const WHOLE_CURRENCIES: &str = "CLP COP HUF IDR ISK JPY KRW PYG UGX VND XAF XOF";

/// Returns the code of `eur`, `EUR` or `€`.
pub fn parse_currency(text: &str) -> Option<&'static str> {
    let text = text.trim().chars().map(narrow_char).collect::<String>().to_uppercase();
    let by_sign = SIGNS.iter().find(|(sign, _)| *sign == text).map(|(_, code)| *code);
    by_sign.or_else(|| CODES.split(' ').find(|code| *code == text))
}

/// Returns the currency in `1.299,00 €`, `$5 USD` or `Price (EUR)`.
pub(crate) fn find_currency(text: &str) -> Option<&'static str> {
    text.split(|c: char| c.is_numeric() || c.is_whitespace() || ".,'-–_()[]".contains(c))
        .filter(|word| !word.is_empty())
        .find_map(parse_currency)
}
