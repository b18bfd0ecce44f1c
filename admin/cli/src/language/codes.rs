//! The table of error codes in Chinese, which the sign-in pages share.

pub use api::translations::translations;

#[cfg(test)]
mod tests {
    use state_machine::codes::{self, ErrorCode};

    use super::*;
    use crate::language::flags;

    #[test]
    fn every_code_is_in_both_languages_and_recommends_the_same_flags() {
        let is_translated = |code: &ErrorCode| {
            translations().any(|chinese| chinese.number == code.number && flags(chinese.next) == flags(code.next))
        };
        let wrong: Vec<_> = codes::ALL.iter().filter(|code| !is_translated(code)).collect();
        assert!(wrong.is_empty(), "translate in codes.zh-CN.txt: {wrong:#?}");
        assert_eq!(translations().count(), codes::ALL.len(), "codes.zh-CN.txt has a code twice, or an unknown one");
    }
}
