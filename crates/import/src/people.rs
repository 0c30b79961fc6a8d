//! A file with the ids of users: one id a line, or a table that has them in one column.

use std::ops::ControlFlow;
use std::path::Path;

use crate::columns::{FileContent, fold_name};
use crate::formats::{ColumnNaming, Table};
use crate::values::text::has_word;
use crate::{ReadError, ReadOptions};

/// The names that a column of ids can have. Of two such columns, the caller must choose.
const ID_NAMES: &str =
    "person personid user userid customer customerid account accountid id sub email emailaddress";

/// An open file of ids. They are taken exactly as they are written, apart from blanks around them.
pub struct PeopleFile {
    table: Table,
    column: usize,
}

impl PeopleFile {
    /// Opens a file. `column` is a name or a number from 1.
    ///
    /// # Errors
    /// [`ReadError`] if the file is damaged, or if it is unclear which column has the ids.
    pub fn open(path: &Path, column: Option<&str>) -> Result<Self, ReadError> {
        let table = Table::open(path, FileContent::Events, &ReadOptions::default())?;
        let is_meant = |(number, name): &(usize, &str)| match column {
            Some(chosen) => chosen == *name || chosen.parse() == Ok(number + 1),
            None => table.names.len() == 1 || has_word(ID_NAMES, &fold_name(name)),
        };
        let found: Vec<_> = table.names.iter().enumerate().filter(is_meant).collect();
        match found.as_slice() {
            &[(column, _)] => Ok(Self { table, column }),
            _ => Err(ReadError::MissingColumn {
                role: "users alone",
                found: table.list_columns(),
                advice: "name the one with the ids of your login with --column",
            }),
        }
    }

    /// Calls `visit` with each id and its line, or with the reason why a line has none, until it breaks.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn read_ids(
        &self,
        mut visit: impl FnMut(u64, Result<&str, &str>) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        // The first of a list of names looks like a header.
        let first = self.table.column_name(self.column);
        let is_id = self.table.naming == ColumnNaming::Header
            && self.table.names.len() == 1
            && !has_word(ID_NAMES, &fold_name(first));
        if is_id && visit(1, Ok(first)).is_break() {
            return Ok(());
        }
        self.table.scan_rows(&mut |line, cells| match cells
            .map(|cells| cells.get(self.column).unwrap_or_default().trim())
        {
            Ok("") => ControlFlow::Continue(()),
            id => visit(line, id),
        })?;
        Ok(())
    }
}
