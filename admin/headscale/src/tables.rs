//! Tables with every value as text: what SQLite and Postgres have in common.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use rusqlite::{Connection, types::ValueRef};

use crate::schema;

/// All tables of a database by name. Of one that is not imported, only the first row is read.
#[derive(Debug, Default)]
pub(crate) struct Tables(pub BTreeMap<String, Table>);

/// A table in the order of its ids.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// In lower case.
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Option<String>>>,
    /// The columns that were asked for.
    pub read: RefCell<BTreeSet<usize>>,
}

/// The query for a table, in the SQL of both.
pub(crate) fn query(name: &str) -> String {
    match schema::is_imported(name) {
        true => format!("SELECT * FROM {name} ORDER BY 1"),
        false => format!("SELECT 1 FROM \"{}\" LIMIT 1", name.replace('"', "\"\"")),
    }
}

impl Tables {
    pub fn of_sqlite(connection: &Connection) -> rusqlite::Result<Tables> {
        // A running Headscale writes between the queries.
        let snapshot = connection.unchecked_transaction()?;
        let mut listed = snapshot.prepare("SELECT name FROM sqlite_master WHERE type = 'table'")?;
        let names: Vec<String> = listed.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        let read = |name: String| table(&snapshot, &name).map(|table| (name, table));
        names.into_iter().map(read).collect::<Result<_, _>>().map(Tables)
    }

    pub fn has(&self, table: &str, column: &str) -> bool {
        self.0.get(table).is_some_and(|table| table.columns.iter().any(|name| name == column))
    }
}

fn table(connection: &Connection, name: &str) -> rusqlite::Result<Table> {
    let mut statement = connection.prepare(&query(name))?;
    let columns: Vec<String> = statement.column_names().map(|name| name.to_ascii_lowercase()).collect();
    let mut found = Vec::new();
    let mut cursor = statement.query([])?;
    while let Some(row) = cursor.next()? {
        let value = |at| match row.get_ref(at).unwrap_or(ValueRef::Null) {
            ValueRef::Null => None,
            ValueRef::Integer(number) => Some(number.to_string()),
            ValueRef::Real(number) => Some(number.to_string()),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        };
        found.push((0..columns.len()).map(value).collect());
    }
    Ok(Table { columns, rows: found, ..Table::default() })
}

/// Every row of a table, read; none where there is no such table.
pub(crate) fn rows<T>(tables: &Tables, name: &str, read: impl Fn(&Row) -> T) -> Vec<T> {
    let Some(table) = tables.0.get(name) else { return Vec::new() };
    table.rows.iter().map(|values| read(&Row { columns: &table.columns, read: &table.read, values })).collect()
}

/// One row, by names of columns.
pub(crate) struct Row<'a> {
    columns: &'a [String],
    read: &'a RefCell<BTreeSet<usize>>,
    values: &'a [Option<String>],
}

impl Row<'_> {
    pub fn has(&self, column: &str) -> bool {
        self.columns.iter().any(|name| name == column)
    }

    fn value(&self, column: &str) -> Option<&str> {
        let at = self.columns.iter().position(|name| name == column)?;
        self.read.borrow_mut().insert(at);
        self.values.get(at)?.as_deref()
    }

    /// A column as text; empty for null.
    pub fn text(&self, column: &str) -> String {
        self.value(column).unwrap_or_default().to_owned()
    }

    pub fn number(&self, column: &str) -> Option<i64> {
        self.value(column)?.parse().ok()
    }

    pub fn id(&self, column: &str) -> i64 {
        self.number(column).unwrap_or(0)
    }

    /// Whatever SQLite, Postgres and files that went from one to the other write for it.
    pub fn flag(&self, column: &str) -> bool {
        match self.value(column) {
            Some("t" | "true" | "TRUE") => true,
            Some(text) => text.parse::<i64>().is_ok_and(|number| number != 0),
            None => false,
        }
    }
}
