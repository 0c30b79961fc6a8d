//! Cells that hold one of a few words: flags, states, consents, ages and languages.

use super::number::parse_number;
use super::text::{fold_text, has_word};
use crate::columns::translate_availability;

const YES: &str = "true t yes y x ja j wahr oui vrai si sim verdadero vero waar tak да 是";
const NO: &str = "false f no n nein falsch non faux nao falso nee onwaar nie нет 否";
const SUM_WORDS: &str =
    "total totals grandtotal subtotal sum summe gesamt gesamtsumme totale totaal итого 合计 合計";
const ON_OFFER: &str = "instock available availablefororder limitedavailability preorder backorder onbackorder active \
    enabled publish published public released live online visible catalog search catalogsearch both aktiv auflager \
    lieferbar sofortlieferbar verfugbar vorratig sichtbar enstock disponible disponibile actif activo opvoorraad";
/// The states of a product that can't be bought, but still has its page.
pub(crate) const OFF_SALE: &str = "outofstock soldout unavailable notavailable discontinued notstocked ausverkauft vergriffen \
    nichtauflager nichtlieferbar nichtverfugbar nichtvorratig epuise rupturedestock indisponible agotado nodisponible \
    esaurito uitverkocht";
const OFF_PAGE: &str = "draft archived unlisted inactive disabled unpublished private pending trash deleted offline hidden \
    none notvisibleindividually inaktiv entwurf versteckt protected passwordprotected restricted internal confidential \
    members membersonly staffonly invisible autodraft expired blocked future scheduled inactif inactivo";
/// The states that keep a record from the public, whatever the name of their column.
pub(crate) const HIDING_STATES: &str = "draft private archived unpublished hidden unlisted passwordprotected confidential \
    membersonly staffonly";
/// The states of a record that the public may not see.
pub(crate) const RESTRICTED_STATES: &str = "private protected passwordprotected restricted internal confidential members \
    membersonly staffonly";
/// The stems of states in which an order is no purchase, each with the word for the report.
const UNDONE_ORDERS: [(&str, &str); 3] = [
    (
        "refunded",
        "refund chargeback return erstatt retour rembours reembols rimbors devuelt terugbetaald возврат 退款 \
        estornad zwrocon aterbetal hyvitetty palautettu vracen iadeedildi возвращ 返金 返品 환불 반품 \
        επιστρ dikembalikan повернен hoantiền 退貨 \
        visszaterit rambursat vraten възстанов הוחזר مسترد",
    ),
    (
        "cancelled",
        "cancel void storn abgebrochen annul anulad anulow отмен 取消 キャンセル avbruten makuler kanseller peruttu peruutettu zrusen iptal 취소 \
        ακυρ batal скасов hủy ยกเลิก 交易关闭 visszamond lemond torolve anulat otkazan отказан анулиран בוטל ملغ لغو",
    ),
    (
        "not completed",
        "fail declined expired rejected abandoned draft trash fraud fehlgeschlagen echou fallid fallit \
        malsucedid falhad mislukt nieudan misslyck mislykk epaonnist selhal basarisiz неудал 失败 失敗 실패 \
        sikertelen esuat neuspes neuspj неуспеш נכשל فشل ناموفق",
    ),
];
/// The stems that limit or deny such a state.
const PARTIAL_STATES: &str = "parti parcial parzial teil gedeeltelijk czesciow delvis osittain castecn kismen \
    частичн 部分 一部 부분 not nicht reszben reszleges ciastocn djelomicn חלקי جزئي جزئی";
const LANGUAGES: [&str; 14] = [
    "en eng english englisch anglais ingles",
    "de deu ger german deutsch allemand aleman",
    "fr fra fre french francais franzosisch frances",
    "es spa spanish espanol spanisch espagnol",
    "it ita italian italiano italienisch",
    "pt por portuguese portugues",
    "nl nld dut dutch nederlands",
    "pl pol polish polski",
    "sv swe swedish svenska",
    "ru rus russian русский",
    "ja jpn japanese 日本語",
    "zh zho chi chinese 中文",
    "ko kor korean 한국어",
    "hi hin hindi",
];

fn choose_side(text: &str, yes: &str, no: &str) -> Option<bool> {
    let word = fold_text(text);
    [(yes, true), (no, false)]
        .into_iter()
        .find(|(words, _)| has_word(words, &word))
        .map(|(_, side)| side)
}

pub(crate) fn parse_flag(text: &str) -> Option<bool> {
    match parse_number(text) {
        Some(1.0) => Some(true),
        Some(0.0 | -1.0) => Some(false),
        _ => choose_side(text, YES, NO),
    }
}

/// Parses a flag, a number of pieces, a word, or an address such as `https://schema.org/InStock`.
pub(crate) fn parse_availability(text: &str) -> Option<bool> {
    let text = translate_availability(text);
    let by_word = || {
        let word = text.rsplit('/').next()?;
        choose_side(word, ON_OFFER, OFF_SALE)
            .or_else(|| has_word(OFF_PAGE, &fold_text(word)).then_some(false))
    };
    parse_number(text).map(|pieces| pieces > 0.0).or_else(|| parse_flag(text)).or_else(by_word)
}

/// Returns the reason why an order in this state is no purchase. One that is refunded in part still is.
pub(crate) fn find_undone_state(status: &str) -> Option<&'static str> {
    let status = fold_text(status);
    if PARTIAL_STATES.split(' ').any(|word| status.contains(word)) {
        return None;
    }
    UNDONE_ORDERS
        .iter()
        .find(|(_, stems)| stems.split(' ').any(|stem| status.contains(stem)))
        .map(|(state, _)| *state)
}

pub(crate) fn parse_consent(text: &str) -> Option<&'static str> {
    let word = fold_text(text);
    let named = ["none", "granted", "refused", "withdrawn", "parental"]
        .into_iter()
        .find(|known| *known == word);
    let flag = || {
        parse_flag(text).or_else(|| {
            choose_side(
                text,
                "given accepted optin erteilt",
                "denied declined rejected optout abgelehnt",
            )
        })
    };
    named
        .or_else(|| has_word("unknown unset na", &word).then_some("none"))
        .or_else(|| has_word("revoked optedout objected widerrufen", &word).then_some("withdrawn"))
        .or_else(|| flag().map(|is_given| if is_given { "granted" } else { "refused" }))
}

/// Returns whether a privacy switch is on. One without an answer counts as on.
pub(crate) fn parse_switch(text: &str) -> Option<bool> {
    match fold_text(text).as_str() {
        "on" => Some(true),
        "off" => Some(false),
        _ => parse_consent(text).map(|answer| !matches!(answer, "refused" | "withdrawn")),
    }
}

/// Returns the age band of `34`, `18+` or `25-34`. A range counts as its lowest age.
pub fn parse_age_band(text: &str) -> Option<&'static str> {
    if text == "0" || has_word("unknown na none", &fold_text(text)) {
        return Some("unknown");
    }
    let (lowest, rest) = text.split_once(['-', '–', '+']).unwrap_or((text, ""));
    if !rest.is_empty() && parse_number(rest).is_none() {
        return None;
    }
    Some(match parse_number(lowest)? {
        0.0..12.0 => "0-11",
        12.0..13.0 => "12",
        13.0..14.0 => "13",
        14.0..15.0 => "14",
        15.0..16.0 => "15",
        16.0..18.0 => "16-17",
        18.0..120.0 => "18+",
        _ => "unknown",
    })
}

/// Returns the code of `de`, `pt_BR` or `German`.
pub(crate) fn parse_language(text: &str) -> Option<String> {
    let word = fold_text(text);
    if let Some(names) = LANGUAGES.iter().find(|names| has_word(names, &word)) {
        return names.split(' ').next().map(str::to_owned);
    }
    let first = text.split(['-', '_']).next()?;
    let is_code =
        (2..=3).contains(&first.len()) && first.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_code.then(|| text.replacen(first, &first.to_lowercase(), 1).replace('_', "-"))
}

/// Returns whether a cell marks the row of sums below a table.
pub(crate) fn is_sum_label(cell: &str) -> bool {
    cell.len() < 16 && has_word(SUM_WORDS, &fold_text(cell))
}
