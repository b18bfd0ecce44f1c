//! The one definition of a valid tag.

/// As long as other names that are stored.
const TAG_BYTES_MAX: usize = 255;

/// Why a text is not a tag. Headscale gives nodes and keys any word after `tag:`, such as `tag:db_eu` or `tag:2fa`, so
/// these are valid although `tailscale up --advertise-tags` does not take them.
pub fn check_tag(tag: &str) -> Result<(), &'static str> {
    let name = tag.strip_prefix("tag:").ok_or("tags must start with 'tag:'")?;
    if name.is_empty() {
        return Err("tag names must not be empty");
    }
    if name.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err("tag names must not contain spaces or control characters");
    }
    // They are removed from what clients get (`tailcfg::strip_escaped`), so peers would see another tag.
    if name.contains(['"', '\\']) {
        return Err("tag names must not contain double quotes or backslashes");
    }
    if tag.len() > TAG_BYTES_MAX {
        return Err("tags have at most 255 bytes");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_word_is_a_tag() {
        for tag in ["tag:web", "tag:Web-1", "tag:db_eu", "tag:2fa", "tag:k8s/prod", "tag:a:b", "tag:北京"] {
            assert_eq!(check_tag(tag), Ok(()), "{tag}");
        }
        for tag in [
            "web",
            "Tag:web",
            "tag:",
            "tag:a b",
            "tag:a\n",
            "tag:ad\"min",
            "tag:a\\b",
            &format!("tag:{}", "x".repeat(252)),
        ] {
            assert!(check_tag(tag).is_err(), "{tag}");
        }
    }
}
