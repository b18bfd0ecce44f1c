//! The table of error codes in Chinese.

use state_machine::codes::ErrorCode;

const CATALOGUE: &str = include_str!("codes.zh-CN.txt");

/// Every translated entry.
pub fn translations() -> impl Iterator<Item = ErrorCode> {
    CATALOGUE.lines().filter_map(|line| {
        let mut fields = line.splitn(4, " | ");
        let number = fields.next()?.parse().ok()?;
        Some(ErrorCode { number, what: fields.next()?, why: fields.next()?, next: fields.next()? })
    })
}
