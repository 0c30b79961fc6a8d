//! Turns the bytes of a pack file into text. Windows programs often save UTF-16.

use super::{PACK_BYTES_MAX, PackErrors};

pub(super) fn decode_text(bytes: &[u8]) -> Result<String, PackErrors> {
    check_size(bytes.len().saturating_sub(2) / 2)?;
    match bytes {
        [0xff, 0xfe, rest @ ..] | rest @ [1..=0x7f, 0, ..] => {
            decode_utf16(rest, u16::from_le_bytes)
        }
        [0xfe, 0xff, rest @ ..] | rest @ [0, 1..=0x7f, ..] => {
            decode_utf16(rest, u16::from_be_bytes)
        }
        _ => String::from_utf8(bytes.to_vec()).map_err(|_| {
            refuse_after(bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid()))
        }),
    }
}

pub(super) fn check_size(bytes: usize) -> Result<(), PackErrors> {
    if bytes <= PACK_BYTES_MAX {
        return Ok(());
    }
    let message =
        format!("the file has over {PACK_BYTES_MAX} bytes: shorten it, or check that it is a pack");
    Err(PackErrors::at_position(1, 1, message))
}

fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> Result<String, PackErrors> {
    let (pairs, rest) = bytes.as_chunks();
    let mut text = String::new();
    for letter in char::decode_utf16(pairs.iter().copied().map(to_unit)) {
        text.push(letter.map_err(|_| refuse_after(&text))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(refuse_after(&text)) }
}

fn refuse_after(readable: &str) -> PackErrors {
    let column = readable.chars().rev().take_while(|letter| *letter != '\n').count() + 1;
    let message = "not UTF-8 or UTF-16: save the file as UTF-8".to_owned();
    PackErrors::at_position(readable.matches('\n').count() + 1, column, message)
}
