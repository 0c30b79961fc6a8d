//! A column of texts. Ids are mostly digits of some base, so they are stored as the bytes that they stand for.
//!
//! Each text is a varint of its length times 4 plus its form, and then its bytes. Nothing is compressed, since replicas
//! must stay byte-equal across the versions of a library.

use std::borrow::Cow;

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use prost::encoding::{decode_varint, encode_varint};

const PLAIN: u64 = 0;
const HEX: u64 = 1;
const UUID: u64 = 2;
const BASE64: u64 = 3;
/// Shorter texts gain too little.
const PACKED_BYTES_MIN: usize = 8;

fn bytes_to_text(form: u64, bytes: &[u8]) -> Option<String> {
    match form {
        HEX => Some(HEXLOWER.encode(bytes)),
        UUID if bytes.len() == 16 => {
            let mut text = HEXLOWER.encode(bytes);
            for at in [20, 16, 12, 8] {
                text.insert(at, '-');
            }
            Some(text)
        }
        BASE64 => Some(BASE64URL_NOPAD.encode(bytes)),
        _ => None,
    }
}

fn pack(text: &str, form: u64) -> Option<(u64, Vec<u8>)> {
    let bytes = match form {
        HEX => HEXLOWER.decode(text.as_bytes()),
        UUID if text.len() == 36 => HEXLOWER.decode(text.replace('-', "").as_bytes()),
        BASE64 => BASE64URL_NOPAD.decode(text.as_bytes()),
        _ => return None,
    };
    let bytes = bytes.ok()?;
    // The other forms decode only the one text that they encode.
    (form != UUID || bytes_to_text(form, &bytes)? == text).then_some((form, bytes))
}

/// Appends a text to a column.
pub(super) fn push_text(column: &mut Vec<u8>, text: &str) {
    let packed = if text.len() >= PACKED_BYTES_MIN {
        [HEX, UUID, BASE64].into_iter().find_map(|form| pack(text, form))
    } else {
        None
    };
    let (form, bytes) =
        packed.as_ref().map_or((PLAIN, text.as_bytes()), |(form, bytes)| (*form, bytes));
    encode_varint((bytes.len() as u64) << 2 | form, column);
    column.extend_from_slice(bytes);
}

/// Takes the first text from a column. Returns `None` at its end, or if it is malformed.
pub(super) fn take_text(column: &mut &[u8]) -> Option<String> {
    borrow_text(column).map(Cow::into_owned)
}

/// Does the same without a copy, if the text is stored as it is.
pub(super) fn borrow_text<'a>(column: &mut &'a [u8]) -> Option<Cow<'a, str>> {
    let tag = decode_varint(column).ok()?;
    let bytes = column.split_off(..usize::try_from(tag >> 2).ok()?)?;
    match tag & 3 {
        PLAIN => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        form => bytes_to_text(form, bytes).map(Cow::Owned),
    }
}

/// Returns each time as the difference to the one before.
pub(super) fn times_to_steps(times: impl Iterator<Item = i64>) -> Vec<i64> {
    times.scan(0, |before, time| Some(time.wrapping_sub(std::mem::replace(before, time)))).collect()
}

/// The inverse of [`times_to_steps`].
pub(super) fn steps_to_times(steps: &[i64]) -> impl Iterator<Item = i64> {
    steps.iter().scan(0_i64, |time, step| {
        *time = time.wrapping_add(*step);
        Some(*time)
    })
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    #[test]
    fn a_uuid_and_a_log_id_take_seventeen_bytes() {
        for text in ["0b9e2c4e-71c5-4f0e-9d57-3a2f6c1d8e90", "IeLtYk1CaFJZFmJKuFi1xg"] {
            let mut column = Vec::new();
            push_text(&mut column, text);
            assert_eq!(column.len(), 17, "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_comes_back(texts in prop::collection::vec(".{0,12}|[0-9a-fA]{8,12}|[a-f-]{36}|[a-zA-Z_-]{8,23}", 0..8)) {
            let mut column = Vec::new();
            for text in &texts {
                push_text(&mut column, text);
            }
            let mut rest = &column[..];
            prop_assert_eq!(std::iter::from_fn(|| take_text(&mut rest)).collect::<Vec<_>>(), texts);
        }
    }
}
