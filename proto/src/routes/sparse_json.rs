//! Writes a message as JSON without its absent fields, in one pass.

use std::cell::RefCell;
use std::io::{self, Write};

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

use crate::failure::Failure;

/// Room for a list of 20 with its reasons.
const LIST_BYTES: usize = 16 << 10;

/// Both the target of the text and its formatter, which takes a field's name back if its value is `null`.
struct SparseWriter<'a> {
    text: &'a RefCell<Vec<u8>>,
    field_start: usize,
}

impl Write for SparseWriter<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.borrow_mut().write(bytes)
    }

    /// Most writes are one quote, colon or bracket. Inlined, such a write needs no call of `memcpy`.
    #[inline(always)]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut text = self.text.borrow_mut();
        match bytes {
            [byte] => text.push(*byte),
            _ => text.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Formatter for SparseWriter<'_> {
    fn begin_object_key<W: ?Sized + Write>(&mut self, _: &mut W, _: bool) -> io::Result<()> {
        let mut text = self.text.borrow_mut();
        self.field_start = text.len();
        if text.last() != Some(&b'{') {
            text.push(b',');
        }
        Ok(())
    }

    /// Clients read doubles. With the shortest digits of a float, they would get another number than the stored one.
    fn write_f32<W: ?Sized + Write>(&mut self, target: &mut W, value: f32) -> io::Result<()> {
        self.write_f64(target, value.into())
    }

    fn write_null<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        let mut text = self.text.borrow_mut();
        match text.last() {
            Some(b':') => text.truncate(self.field_start),
            _ => text.extend(b"null"),
        }
        Ok(())
    }
}

pub(super) fn write_without_nulls(message: &impl Serialize) -> Result<Vec<u8>, Failure> {
    let text = RefCell::new(Vec::with_capacity(LIST_BYTES));
    let [target, formatter] = [(); 2].map(|()| SparseWriter { text: &text, field_start: 0 });
    let written = message.serialize(&mut Serializer::with_formatter(target, formatter));
    written.map_err(|_| Failure::broken("the answer can't be written as JSON"))?;
    Ok(text.into_inner())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn absent_fields_are_left_out_at_every_depth_and_place() {
        let message = json!({"a": null, "b": [{"c": null}, null, {"d": "{", "e": null, "f": ":"}], "g": {}, "h": null});
        let text = String::from_utf8(write_without_nulls(&message).unwrap()).unwrap();
        assert_eq!(text, r#"{"b":[{},null,{"d":"{","f":":"}],"g":{}}"#);
    }

    #[test]
    fn a_float_has_all_digits_of_its_value() {
        assert_eq!(write_without_nulls(&0.1_f32).unwrap(), b"0.10000000149011612");
    }
}
