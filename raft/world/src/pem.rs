//! PEM files as editors save them.

/// Removes byte order marks, which hide the line that they stand in. A chain that was joined from files has several.
pub fn without_marks(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem).replace('\u{feff}', "").into_bytes()
}
