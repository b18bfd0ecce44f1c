//! `docs/reference/error-codes.md` must match the table. `UPDATE=1 cargo test -p state-machine --test codes` writes it.
#![allow(clippy::disallowed_methods, reason = "a test reads and writes its own page")]

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/error-codes.md");

#[test]
fn the_page_is_the_table() {
    let page = state_machine::codes::codes_markdown();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(PAGE, &page).unwrap();
    }
    assert_eq!(std::fs::read_to_string(PAGE).unwrap(), page, "UPDATE=1 rewrites the page");
}
