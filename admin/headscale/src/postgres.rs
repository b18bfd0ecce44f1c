//! A Postgres database of Headscale, into the same tables of text as a SQLite file.

use tokio_postgres::{Config, NoTls, SimpleQueryMessage};

use crate::{
    read::{self, HeadscaleDatabase},
    tables::{self, Table, Tables},
};

/// Reads a database in one transaction that can change nothing. Without TLS: from the database's own machine, through
/// its socket, or through a tunnel.
pub async fn database(config: &Config) -> Result<HeadscaleDatabase, String> {
    let called = config.get_dbname().unwrap_or("the database").to_owned();
    let wrong = |error: tokio_postgres::Error| format!("cannot read {called}: {}", error_text(&error));
    let (client, connection) = config.connect(NoTls).await.map_err(wrong)?;
    // It ends with the client.
    let connection = tokio::spawn(connection);
    let begin = "SET TIME ZONE 'UTC'; SET bytea_output = 'hex'; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
    client.batch_execute(begin).await.map_err(wrong)?;
    let listed = "SELECT tablename, has_table_privilege(format('%I.%I', schemaname, tablename), 'SELECT') FROM pg_tables \
                  WHERE schemaname = ANY (current_schemas(false))";
    let mut tables = Tables::default();
    for row in table(&client, listed).await.map_err(wrong)?.rows {
        let [Some(name), Some(is_readable)] = &row[..] else { continue };
        // Another program's table counts as one that has rows.
        let is_foreign = is_readable == "f" && !crate::schema::is_imported(name);
        let query = if is_foreign { "SELECT 1".to_owned() } else { tables::query(name) };
        tables.0.insert(name.clone(), table(&client, &query).await.map_err(wrong)?);
    }
    drop(client);
    let _ = connection.await;
    read::database(&tables, &called)
}

/// The error with its cause, which the library's own text lacks.
fn error_text(error: &tokio_postgres::Error) -> String {
    let mut text = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(why) = source {
        text += &format!(": {why}");
        source = why.source();
    }
    text
}

/// In the simple protocol Postgres writes every value as text.
async fn table(client: &tokio_postgres::Client, query: &str) -> Result<Table, tokio_postgres::Error> {
    let mut table = Table::default();
    for message in client.simple_query(query).await? {
        match message {
            SimpleQueryMessage::RowDescription(columns) => {
                table.columns = columns.iter().map(|column| column.name().to_ascii_lowercase()).collect();
            }
            SimpleQueryMessage::Row(row) => {
                let value = |at: usize| {
                    let text = row.get(at)?;
                    Some(match table.columns.get(at).map(String::as_str) {
                        Some("hash" | "secret_hash") => bytes_as_text(text),
                        _ => text.to_owned(),
                    })
                };
                let values = (0..row.len()).map(value).collect();
                table.rows.push(values);
            }
            _ => {}
        }
    }
    Ok(table)
}

/// A hash is text in a column of bytes, which come as `\\x` and hexadecimal digits.
fn bytes_as_text(text: &str) -> String {
    let bytes = text.strip_prefix("\\x").and_then(|digits| hex::decode(digits).ok());
    bytes.map_or_else(|| text.to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
}
