//! Refuses a text that Windows-1252 would garble, and finds the encoding in which its header makes sense.

use encoding_rs::{Encoding, WINDOWS_1252};

use super::input::InputFile;
use crate::ReadError;
use crate::columns::{FileContent, count_known_names, fold_name, translate_name};
use crate::text::TextLine;

const CANDIDATES: &str = "shift_jis euc-jp gbk big5 euc-kr windows-1251 koi8-r windows-1250 iso-8859-2 windows-1253 \
    windows-1254 windows-1255 windows-1256 windows-874 macintosh";
/// The lines in which a header is looked for.
const HEADER_LINES: usize = 4;
const LINE_BYTES_MAX: usize = 4096;
/// The fewest bytes outside ASCII that tell a script.
const SCRIPT_BYTES_MIN: usize = 8;

pub(super) fn check_encoding(
    input: &InputFile,
    head: &[TextLine],
    content: FileContent,
) -> Result<(), ReadError> {
    let end = head.last().map_or(1, |line| line.number + 1);
    if head.iter().all(|line| line.text.is_ascii())
        || input.read_text(end)?.first_legacy_line().is_none()
    {
        return Ok(());
    }
    let restore_bytes = |line: &TextLine| {
        WINDOWS_1252.encode(&line.text).0.iter().copied().take(LINE_BYTES_MAX).collect::<Vec<_>>()
    };
    let lines: Vec<_> = head.iter().map(restore_bytes).collect();
    let count_known = |encoding: &'static Encoding| {
        let counts = lines.iter().take(HEADER_LINES).map(|line| {
            let text = encoding.decode_without_bom_handling(line).0;
            let names = text
                .split([',', ';', '\t', '|'])
                .map(|name| translate_name(name, content).unwrap_or_else(|| fold_name(name)));
            count_known_names(&names.collect(), content, &[])
        });
        counts.max().unwrap_or_default()
    };
    let mut known_max = count_known(WINDOWS_1252).max(1);
    // Another encoding would give other ids to events that were imported before.
    if content == FileContent::Events && known_max > 1 {
        return Ok(());
    }
    let mut best = None;
    for label in CANDIDATES.split(' ') {
        let known = Encoding::for_label(label.as_bytes()).map_or(0, count_known);
        if known > known_max {
            known_max = known;
            best = Some(label.to_owned());
        }
    }
    if best.is_some() || is_other_script(&lines.join(&b'\n')) {
        return Err(ReadError::OtherEncoding(best));
    }
    Ok(())
}

/// Returns whether most bytes outside ASCII follow another one. In Western text, they stand alone or in pairs.
fn is_other_script(bytes: &[u8]) -> bool {
    let count = bytes.iter().filter(|byte| !byte.is_ascii()).count();
    let runs = bytes.split(u8::is_ascii).filter(|run| !run.is_empty()).count();
    count >= SCRIPT_BYTES_MIN && count > 2 * runs
}
