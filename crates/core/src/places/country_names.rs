//! The codes of countries, by the names that people write.

/// Country names in lower case, sorted, each with its code in ISO 3166-1 alpha-2. `georgia` is absent, because most who
/// write it mean the state in the USA.
const COUNTRY_CODES: [(&str, &str); 239] = [
    ("afghanistan", "AF"),
    ("albania", "AL"),
    ("algeria", "DZ"),
    ("america", "US"),
    ("andorra", "AD"),
    ("angola", "AO"),
    ("antarctica", "AQ"),
    ("antigua and barbuda", "AG"),
    ("argentina", "AR"),
    ("armenia", "AM"),
    ("aruba", "AW"),
    ("australia", "AU"),
    ("austria", "AT"),
    ("azerbaijan", "AZ"),
    ("bahamas", "BS"),
    ("bahrain", "BH"),
    ("bangladesh", "BD"),
    ("barbados", "BB"),
    ("basque country", "ES"),
    ("belarus", "BY"),
    ("belgique", "BE"),
    ("belgium", "BE"),
    ("belgië", "BE"),
    ("belize", "BZ"),
    ("benin", "BJ"),
    ("bermuda", "BM"),
    ("bhutan", "BT"),
    ("bolivia", "BO"),
    ("bosnia and herzegovina", "BA"),
    ("botswana", "BW"),
    ("brasil", "BR"),
    ("brazil", "BR"),
    ("british virgin islands", "VG"),
    ("brunei", "BN"),
    ("bulgaria", "BG"),
    ("burkina faso", "BF"),
    ("burma", "MM"),
    ("burundi", "BI"),
    ("cambodia", "KH"),
    ("cameroon", "CM"),
    ("canada", "CA"),
    ("cape verde", "CV"),
    ("catalonia", "ES"),
    ("catalunya", "ES"),
    ("cayman islands", "KY"),
    ("chad", "TD"),
    ("chile", "CL"),
    ("china", "CN"),
    ("colombia", "CO"),
    ("congo", "CG"),
    ("costa rica", "CR"),
    ("cote d`ivoire", "CI"),
    ("croatia", "HR"),
    ("cuba", "CU"),
    ("cyprus", "CY"),
    ("czech republic", "CZ"),
    ("czechia", "CZ"),
    ("denmark", "DK"),
    ("deutschland", "DE"),
    ("djibouti", "DJ"),
    ("dominica", "DM"),
    ("dominican republic", "DO"),
    ("ecuador", "EC"),
    ("egypt", "EG"),
    ("el salvador", "SV"),
    ("england", "GB"),
    ("eritrea", "ER"),
    ("españa", "ES"),
    ("estonia", "EE"),
    ("eswatini", "SZ"),
    ("ethiopia", "ET"),
    ("euskal herria", "ES"),
    ("fiji", "FJ"),
    ("finland", "FI"),
    ("france", "FR"),
    ("gabon", "GA"),
    ("galiza", "ES"),
    ("gambia", "GM"),
    ("germany", "DE"),
    ("ghana", "GH"),
    ("great britain", "GB"),
    ("greece", "GR"),
    ("grenada", "GD"),
    ("guam", "GU"),
    ("guatemala", "GT"),
    ("guernsey", "GG"),
    ("guinea", "GN"),
    ("guinea-bissau", "GW"),
    ("guyana", "GY"),
    ("haiti", "HT"),
    ("holland", "NL"),
    ("holy see", "VA"),
    ("honduras", "HN"),
    ("hong kong", "HK"),
    ("hungary", "HU"),
    ("iceland", "IS"),
    ("india", "IN"),
    ("indonesia", "ID"),
    ("iran", "IR"),
    ("iraq", "IQ"),
    ("ireland", "IE"),
    ("israel", "IL"),
    ("italia", "IT"),
    ("italy", "IT"),
    ("jamaica", "JM"),
    ("japan", "JP"),
    ("jersey", "JE"),
    ("jordan", "JO"),
    ("kazakhstan", "KZ"),
    ("kenya", "KE"),
    ("korea", "KR"),
    ("kuwait", "KW"),
    ("kyrgyzstan", "KG"),
    ("l`italia", "IT"),
    ("la argentina", "AR"),
    ("la belgique", "BE"),
    ("la france", "FR"),
    ("laos", "LA"),
    ("latvia", "LV"),
    ("lebanon", "LB"),
    ("lesotho", "LS"),
    ("liberia", "LR"),
    ("libya", "LY"),
    ("liechtenstein", "LI"),
    ("lithuania", "LT"),
    ("luxembourg", "LU"),
    ("macau", "MO"),
    ("macedonia", "MK"),
    ("madagascar", "MG"),
    ("malawi", "MW"),
    ("malaysia", "MY"),
    ("maldives", "MV"),
    ("mali", "ML"),
    ("malta", "MT"),
    ("marshall islands", "MH"),
    ("mauritania", "MR"),
    ("mauritius", "MU"),
    ("mexico", "MX"),
    ("micronesia", "FM"),
    ("moldova", "MD"),
    ("monaco", "MC"),
    ("mongolia", "MN"),
    ("morocco", "MA"),
    ("mozambique", "MZ"),
    ("myanmar", "MM"),
    ("méxico", "MX"),
    ("namibia", "NA"),
    ("nederland", "NL"),
    ("nepal", "NP"),
    ("netherlands", "NL"),
    ("new zealand", "NZ"),
    ("nicaragua", "NI"),
    ("niger", "NE"),
    ("nigeria", "NG"),
    ("north korea", "KP"),
    ("north macedonia", "MK"),
    ("northern ireland", "GB"),
    ("norway", "NO"),
    ("oman", "OM"),
    ("pakistan", "PK"),
    ("palau", "PW"),
    ("panama", "PA"),
    ("papua new guinea", "PG"),
    ("paraguay", "PY"),
    ("peru", "PE"),
    ("philippines", "PH"),
    ("poland", "PL"),
    ("portugal", "PT"),
    ("puerto rico", "PR"),
    ("qatar", "QA"),
    ("romania", "RO"),
    ("russia", "RU"),
    ("rwanda", "RW"),
    ("saint kitts and nevis", "KN"),
    ("saint lucia", "LC"),
    ("saint vincent and the grenadines", "VC"),
    ("samoa", "WS"),
    ("san marino", "SM"),
    ("sao tome and principe", "ST"),
    ("saudi arabia", "SA"),
    ("schweiz", "CH"),
    ("scotland", "GB"),
    ("senegal", "SN"),
    ("serbia", "RS"),
    ("sierra leone", "SL"),
    ("singapore", "SG"),
    ("slovakia", "SK"),
    ("slovenia", "SI"),
    ("solomon islands", "SB"),
    ("somalia", "SO"),
    ("south africa", "ZA"),
    ("south korea", "KR"),
    ("spain", "ES"),
    ("sri lanka", "LK"),
    ("sudan", "SD"),
    ("suisse", "CH"),
    ("suriname", "SR"),
    ("swaziland", "SZ"),
    ("sweden", "SE"),
    ("switzerland", "CH"),
    ("syria", "SY"),
    ("taiwan", "TW"),
    ("tajikistan", "TJ"),
    ("tanzania", "TZ"),
    ("thailand", "TH"),
    ("the bahamas", "BS"),
    ("the netherlands", "NL"),
    ("togo", "TG"),
    ("tonga", "TO"),
    ("trinidad", "TT"),
    ("trinidad and tobago", "TT"),
    ("tunisia", "TN"),
    ("turkey", "TR"),
    ("turkiye", "TR"),
    ("turkmenistan", "TM"),
    ("türkiye", "TR"),
    ("u.a.e", "AE"),
    ("u.s. virgin islands", "VI"),
    ("uganda", "UG"),
    ("uk", "GB"),
    ("ukraine", "UA"),
    ("united arab emirates", "AE"),
    ("united kingdom", "GB"),
    ("united states", "US"),
    ("united states of america", "US"),
    ("urugua", "UY"),
    ("uruguay", "UY"),
    ("us", "US"),
    ("usa", "US"),
    ("uzbekistan", "UZ"),
    ("vanuatu", "VU"),
    ("venezuela", "VE"),
    ("viet nam", "VN"),
    ("vietnam", "VN"),
    ("wales", "GB"),
    ("yemen", "YE"),
    ("zambia", "ZM"),
    ("zimbabwe", "ZW"),
    ("österreich", "AT"),
];

/// Returns the code of a country, or nothing if its name is unknown. Case does not matter.
pub fn find_country_code(name: &str) -> Option<&'static str> {
    let name = name.to_lowercase();
    let found = COUNTRY_CODES.binary_search_by_key(&name.as_str(), |&(known, _)| known).ok()?;
    COUNTRY_CODES.get(found).map(|(_, code)| *code)
}

/// The usual names of the countries that have several.
const USUAL_NAMES: &str = "argentina,austria,bahamas,belgium,brazil,czechia,eswatini,france,germany,italy,mexico,\
    myanmar,netherlands,north macedonia,south korea,spain,switzerland,trinidad and tobago,türkiye,\
    united arab emirates,united kingdom,united states,uruguay,vietnam";

/// Returns the English name of a country, by its two letters. `EU` and `UK` count too.
pub fn name_country(code: &str) -> Option<String> {
    let code = match code.to_ascii_uppercase() {
        code if code == "EU" => return Some("European Union".to_owned()),
        code if code == "UK" => "GB".to_owned(),
        code => code,
    };
    let names = COUNTRY_CODES.iter().filter(|(_, own)| *own == code).map(|(name, _)| *name);
    let name = names.max_by_key(|name| USUAL_NAMES.split(',').any(|usual| usual == *name))?;
    Some(capitalize_name(name))
}

/// Returns the codes of all countries, in ISO 3166-1 alpha-2.
pub fn list_countries() -> std::collections::BTreeSet<&'static str> {
    COUNTRY_CODES.iter().map(|(_, code)| *code).collect()
}

pub(super) fn capitalize_name(name: &str) -> String {
    let mut capitalized = String::new();
    for word in name.split_inclusive([' ', '-', '.']) {
        let mut letters = word.chars();
        if !matches!(word, "and " | "of ")
            && let Some(first) = letters.next()
        {
            capitalized.extend(first.to_uppercase());
        }
        capitalized.extend(letters);
    }
    capitalized
}

/// Returns the country that a domain is named after, as a sentence has it: `Canada`, `the United States`. Any other
/// domain is `domain apac`.
pub fn name_domain(domain: &str) -> String {
    let has_article = |name: &str| {
        ["United", "European", "Netherlands"].iter().any(|word| name.starts_with(word))
    };
    match name_country(domain) {
        Some(name) if has_article(&name) => format!("the {name}"),
        Some(name) => name,
        None => format!("domain {domain}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_name_is_found() {
        assert!(COUNTRY_CODES.iter().all(|(name, code)| find_country_code(name) == Some(*code)));
        assert_eq!(find_country_code("Espa\u{f1}a"), Some("ES"));
        assert_eq!(find_country_code("atlantis"), None);
    }

    #[test]
    fn each_country_has_one_usual_name() {
        for (_, code) in COUNTRY_CODES {
            let names: Vec<_> = COUNTRY_CODES.iter().filter(|(_, own)| *own == code).collect();
            let is_usual = |name| USUAL_NAMES.split(',').any(|usual| usual == name);
            assert!(names.len() == 1 || names.iter().any(|(name, _)| is_usual(*name)), "{names:?}");
        }
        let named = ["ca", "uk", "kr", "apac"].map(name_domain);
        assert_eq!(named, ["Canada", "the United Kingdom", "South Korea", "domain apac"]);
    }
}
