//! `hsraft migrate import` with a database that has more than this version knows.

use super::PROGRAM;

#[test]
fn an_unknown_part_stops_the_import_unless_it_is_skipped() {
    for (sql, named) in [
        ("CREATE TABLE invites(id); INSERT INTO invites VALUES (1)", r#"table "invites""#),
        ("ALTER TABLE users ADD blocked DEFAULT 1", r#"column "users.blocked""#),
        ("CREATE TABLE migrations(id); INSERT INTO migrations VALUES ('209901010000')", r#"migration "209901010000""#),
    ] {
        let home = tempfile::tempdir().unwrap();
        let tables = "CREATE TABLE nodes(id); CREATE TABLE users(id, name); INSERT INTO users VALUES (1, 'ann')";
        rusqlite::Connection::open(home.path().join("db")).unwrap().execute_batch(&format!("{tables}; {sql}")).unwrap();
        let import = |flags: &[&str]| {
            let mut command = std::process::Command::new(PROGRAM);
            command
                .args(["migrate", "import", "--db", "db", "--dry-run"])
                .args(flags)
                .env_clear()
                .env("HOME", home.path());
            let output = command.env("HSRAFT_SOCKET", "absent").current_dir(&home).output().unwrap();
            (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
        };
        let (succeeds, text) = import(&[]);
        assert!(!succeeds && text.contains("HSR-9210") && text.contains(named) && !text.contains("same"), "{text}");
        let (succeeds, text) = import(&["--skip-unknown"]);
        assert!(succeeds && text.contains(&format!("left out: {named}")), "{text}");
    }
}
