//! A user name from whatever a company's directory sends: employee numbers, Chinese names, `CORP\ann`.

use state_machine::State;

use super::provider::Claims;

/// Leaves room for the number that a taken name gets.
const DERIVED_BYTES_MAX: usize = 50;

/// At least two characters, a letter first, then letters, digits and `-._`, at most one `@`.
pub fn is_valid(name: &str) -> bool {
    (2..=63).contains(&name.len())
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._@".contains(&byte))
        && name.bytes().filter(|byte| *byte == b'@').count() <= 1
}

/// For a new user without a valid name or address; empty if the claims have nothing to make it from. It is never one
/// that the policy has, because people can often edit the claims that it comes from.
pub fn derive(state: &State, claims: &Claims) -> String {
    let [username, full_name, email] = [&claims.username, &claims.name, &claims.email].map(|text| latin(text));
    let is_word = |text: &String| text.starts_with(|c: char| c.is_ascii_alphabetic());
    let mut name = match [&username, &full_name, &email].into_iter().find(|text| !text.is_empty()) {
        None => return String::new(),
        Some(first) if is_word(first) && first.len() > 1 => first.clone(),
        Some(number) if is_word(&full_name) && *number != full_name => format!("{full_name}-{number}"),
        Some(number) => format!("user-{number}"),
    };
    name.truncate(DERIVED_BYTES_MAX);
    let is_named = |name: &str| state.policy_in_force().is_some_and(|policy| policy.user_names().any(|it| it == name));
    let numbered = (2_u32..).map(|number| format!("{name}-{number}"));
    std::iter::once(name.clone()).chain(numbered).find(|name| !is_named(name)).unwrap_or_default()
}

/// The words before an `@`, in lower-case Latin letters and joined by dashes. Chinese becomes Pinyin.
fn latin(text: &str) -> String {
    let own: String = text.split('@').next().unwrap_or_default().chars().take(DERIVED_BYTES_MAX).collect();
    let ascii = deunicode::deunicode_with_tofu(&own, " ").to_ascii_lowercase().replace('\'', "");
    let words = ascii.split(|c: char| !c.is_ascii_alphanumeric() && c != '.').map(|word| word.trim_matches('.'));
    Vec::from_iter(words.filter(|word| !word.is_empty())).join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_from_directories_stay_recognizable() {
        for (username, name, email, expected) in [
            ("张三", "", "", "zhang-san"),
            ("", "欧阳明", "", "ou-yang-ming"),
            ("100234", "张三", "", "zhang-san-100234"),
            ("13800138000", "", "", "user-13800138000"),
            ("", "", "13800138000@qq.com", "user-13800138000"),
            ("CORP\\ann.lee", "Ann Lee", "", "corp-ann.lee"),
            ("Ann Lee", "", "", "ann-lee"),
            ("o'brien@corp.test", "", "", "obrien"),
            ("ann_other.test#EXT#@corp.onmicrosoft.com", "", "", "ann-other.test-ext"),
            ("jürgen.müller", "", "", "jurgen.muller"),
            ("Иван", "", "", "ivan"),
            ("_svc", "", "", "svc"),
            ("x", "", "", "user-x"),
            (&"张".repeat(200), "", "", &"zhang-".repeat(9)[..DERIVED_BYTES_MAX]),
        ] {
            let claims =
                Claims { username: username.into(), name: name.into(), email: email.into(), ..Claims::default() };
            let derived = derive(&State::default(), &claims);
            assert!(derived == expected && is_valid(&derived), "{username} {name} {email}: {derived}");
        }
        assert_eq!(derive(&State::default(), &Claims::default()), "");
    }
}
