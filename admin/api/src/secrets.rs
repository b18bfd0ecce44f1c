//! Every secret that the program reads or prints, declared once. The masking of debug bundles follows from these tables.

use crate::key_format;

/// Declares settings whose values are secret: a constant for each, and [`SETTINGS`].
macro_rules! settings {
    ($($name:ident = $path:literal;)*) => {
        $(pub const $name: &str = $path;)*

        /// Dotted paths. Their variables, `HSRAFT_…` and `HEADSCALE_…`, follow from them.
        pub const SETTINGS: &[&str] = &[$($name),*];
    };
}

settings! {
    ACME_EAB_HMAC_KEY = "acme_eab_hmac_key";
    ACME_DNS_SECRET = "acme_dns.secret";
    OIDC_CLIENT_SECRET = "oidc.client_secret";
    S3_SECRET_ACCESS_KEY = "cluster.backup_s3.secret_access_key";
    S3_SESSION_TOKEN = "cluster.backup_s3.session_token";
    TSIG_SECRET = "cluster.cert_dns.tsig_secret";
    CLI_API_KEY = "cli.api_key";
    POSTGRES_PASSWORD = "database.postgres.pass";
    OLD_POSTGRES_PASSWORD = "db_pass";
}

/// Other names of secrets: flags, variables, headers and fields, of this program and of those that it works with.
const NAMES: &[&str] = &[
    "apikey",
    "auth_key",
    "authkey",
    "authorization",
    "cookie",
    "passphrase",
    "passwd",
    "password",
    "pgpassword",
    "private_key",
    "recovery_key",
    "secret",
    "signature",
    "token",
];

/// Whether the value under a name is secret. The name may be a key, a dotted path, a variable, a flag, a header or a
/// field in camel case; what counts is its end, so that `client_secret_path` is no secret.
pub fn is_secret_name(name: &str) -> bool {
    let mut words = String::with_capacity(name.len());
    let mut after_lower_case = false;
    for c in name.chars() {
        if after_lower_case && c.is_ascii_uppercase() {
            words.push('_');
        }
        after_lower_case = c.is_ascii_lowercase() || c.is_ascii_digit();
        words.push(if matches!(c, '.' | '-') { '_' } else { c.to_ascii_lowercase() });
    }
    let ends_with =
        |text: &str, end: &str| text.strip_suffix(end).is_some_and(|rest| rest.is_empty() || rest.ends_with('_'));
    // Keys of the configuration may be written in any case.
    let lower_case = name.to_ascii_lowercase();
    let keys = SETTINGS.iter().filter_map(|path| path.rsplit('.').next());
    keys.chain(NAMES.iter().copied()).any(|end| ends_with(&words, end) || ends_with(&lower_case, end))
}

/// A URL for people to read: `…` takes the place of `user:password`, either of which may be a secret.
pub fn without_credentials(url: &str) -> String {
    let scheme = url.find("://").filter(|at| !url[..*at].contains([':', '@'])).map_or(0, |at| at + "://".len());
    match url::Url::parse(url).ok().filter(url::Url::has_host) {
        Some(parsed) if parsed.username().is_empty() && parsed.password().is_none() => url.to_owned(),
        Some(parsed) => format!("{}://…@{}", parsed.scheme(), &parsed[url::Position::BeforeHost..]),
        // A password with a `/` or `#` that was not escaped may be why it is no URL.
        None => url.rfind('@').map_or_else(|| url.to_owned(), |at| format!("{}…{}", &url[..scheme], &url[at..])),
    }
}

/// What follows the prefix of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretShape {
    /// A public part of [`key_format::PREFIX_LEN`] characters, a dash, and the secret.
    Key,
    /// One word.
    Word,
    /// So many letters and digits, with any dashes and spaces between them.
    Groups(usize),
}

/// What the secret of an OAuth client starts with.
pub const OAUTH_CLIENT: &str = "hskey-client-";
/// The same as Tailscale's clients need it.
pub const TAILSCALE_OAUTH_CLIENT: &str = "tskey-client-";
/// What an OAuth access token starts with.
pub const OAUTH_TOKEN: &str = "hskey-oauthtok-";
/// What a session of the console starts with.
pub const CONSOLE_SESSION: &str = "hscs-";
/// What the token of a drill starts with.
pub const DRILL_TOKEN: &str = "hsdrill-";
/// What the token of a relay host starts with.
pub const RELAY_TOKEN: &str = "hsrelay-";
/// What the secret of a webhook starts with.
pub const WEBHOOK: &str = "hswhsec-";
/// What a private key for Noise, DERP or WireGuard starts with.
pub const PRIVATE_KEY: &str = "privkey:";

/// What secrets start with, in any case. The first that fits counts.
pub const PREFIXES: &[(&str, SecretShape)] = &[
    (key_format::API, SecretShape::Key),
    (key_format::AUTH, SecretShape::Key),
    (key_format::INVITATION, SecretShape::Key),
    (key_format::TAILSCALE_AUTH, SecretShape::Word),
    (OAUTH_CLIENT, SecretShape::Key),
    (TAILSCALE_OAUTH_CLIENT, SecretShape::Key),
    // Whoever has the id of a waiting login can finish it.
    (key_format::LOGIN, SecretShape::Word),
    (OAUTH_TOKEN, SecretShape::Word),
    (CONSOLE_SESSION, SecretShape::Word),
    (DRILL_TOKEN, SecretShape::Word),
    (RELAY_TOKEN, SecretShape::Word),
    (WEBHOOK, SecretShape::Word),
    (PRIVATE_KEY, SecretShape::Word),
    // Join tokens and recovery keys. The crate `raft` makes them and cannot depend on this one; a test compares.
    ("hsr1.", SecretShape::Word),
    ("hsrk1", SecretShape::Groups(56)),
    // Keys of Tailscale's own service and of tailnet lock.
    ("tskey-", SecretShape::Word),
    ("nlpriv:", SecretShape::Word),
    ("disablement-secret:", SecretShape::Word),
    // Schemes of the header `Authorization`.
    ("Bearer ", SecretShape::Word),
    ("Basic ", SecretShape::Word),
    // `-----BEGIN` in base64: a PEM file in a Secret of Kubernetes.
    ("LS0tLS1CRUdJTi", SecretShape::Word),
];

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;

    #[test]
    fn a_setting_is_known_in_every_spelling() {
        for path in SETTINGS {
            let variable = path.to_uppercase().replace('.', "_");
            for name in [(*path).to_owned(), format!("HSRAFT_{variable}"), format!("HEADSCALE_{variable}")] {
                assert!(is_secret_name(&name) && !is_secret_name(&format!("{name}_path")), "{name}");
            }
        }
        for name in ["secretAccessKey", "Client_SeCret", "--api-key", "Proxy-Authorization", "AWS_SESSION_TOKEN"] {
            assert!(is_secret_name(name), "{name}");
        }
        for name in ["bypass", "nodeKey", "access_key_id", "tsig_key_name", "tokens", ""] {
            assert!(!is_secret_name(name), "{name}");
        }
    }

    #[test]
    fn a_url_is_shown_without_its_credentials() {
        for (url, shown) in [
            ("https://ann:canary@example.com:8443/a?b=c", "https://…@example.com:8443/a?b=c"),
            ("https://canary@example.com/", "https://…@example.com/"),
            ("https://:can@ary@example.com/", "https://…@example.com/"),
            ("https://ann:can/ar#y@example.com/", "https://…@example.com/"),
            ("ann:canary@example.com/?next=a://b", "…@example.com/?next=a://b"),
            ("https://example.com/ann@example.com", "https://example.com/ann@example.com"),
            ("given", "given"),
        ] {
            assert_eq!(without_credentials(url), shown);
        }
    }

    fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy();
            match path.is_dir() {
                _ if name.contains("tests") || ["node_modules", "target", "examples"].contains(&&*name) => {}
                true => sources(&path, found),
                false if name.ends_with(".rs") => found.push(path),
                false => {}
            }
        }
    }

    /// The keys of the configuration file have such a test beside their table.
    #[test]
    fn every_prefix_and_secret_variable_in_the_source_is_declared() {
        let mut files = Vec::new();
        for folder in ["admin", "node", "raft", "derp"] {
            sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder), &mut files);
        }
        let mut seen = 0;
        for file in files {
            let text = crate::files::read(&file).unwrap().unwrap();
            for line in text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines() {
                let is_constant = line.contains("const ") && line.contains(": &str = \"");
                for word in line.split('"').skip(1).step_by(2) {
                    let is_prefix = is_constant
                        && (word.starts_with("hs") || word.starts_with("tskey") || word.contains("priv"))
                        && !word.starts_with("hsraft")
                        && (4..=20).contains(&word.len())
                        && word.ends_with(|c: char| c.is_ascii_digit() || "-_.:".contains(c));
                    let is_declared =
                        PREFIXES.iter().any(|(prefix, _)| [*prefix, prefix.trim_end_matches('.')].contains(&word));
                    assert!(!is_prefix || is_declared, "{}: add {word:?} to PREFIXES", file.display());
                    let is_variable = word.contains('_')
                        && word.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
                    let looks_secret =
                        ["SECRET", "TOKEN", "PASS", "KEY", "CREDENTIAL"].iter().any(|part| word.contains(part))
                            && !["_FILE", "_PATH", "_ID", "_URI", "_DIRECTORY"].iter().any(|end| word.ends_with(end));
                    assert!(
                        !(is_variable && looks_secret) || is_secret_name(word),
                        "{}: declare {word}",
                        file.display()
                    );
                    seen += usize::from(is_prefix);
                }
            }
        }
        assert!(seen >= 10, "this test looks for the wrong words");
    }
}
