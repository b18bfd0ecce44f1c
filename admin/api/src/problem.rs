//! Errors of the command line: a text with cause and next step, and a stable exit code.

use std::fmt;

use state_machine::codes::ErrorCode;

/// Exit codes, the same for every subcommand.
pub mod exit {
    use state_machine::codes::ErrorCode;

    /// Done.
    pub const OK: i32 = 0;
    /// Not done; or, from `status`, degraded.
    pub const FAILED: i32 = 1;
    /// Usage error.
    pub const USAGE: i32 = 2;
    /// No majority of members.
    pub const NO_QUORUM: i32 = 3;
    /// A join token that is unknown, used or expired.
    pub const TOKEN: i32 = 10;
    /// A state or a disk is not what it must be.
    pub const INTEGRITY: i32 = 40;
    /// A backup is damaged, or does not open.
    pub const BACKUP: i32 = 41;
    /// No member replies at that address.
    pub const UNREACHABLE: i32 = 12;
    /// What is needed to begin is not there.
    pub const PREFLIGHT: i32 = 16;
    /// Not yet: it takes longer than was waited for; safe to run again.
    pub const STILL_STARTING: i32 = 20;
    /// The version of this program is not compatible with the cluster's.
    pub const SKEW: i32 = 13;

    /// The exit code of an HSR code: the same for a member that does not start and for a subcommand that asks one;
    /// other codes mean that the command failed.
    pub fn of(code: &ErrorCode) -> i32 {
        match code.number {
            1101..=1107 => TOKEN,
            1202 | 1204 => SKEW,
            1205 => STILL_STARTING,
            1206 => USAGE,
            2001 | 2002 | 2004 | 2021 => NO_QUORUM,
            3002..=3007 | 3026 => USAGE,
            3010 | 3019 => TOKEN,
            3011..=3016 => i32::from(code.number - 3000),
            3017 | 3021 | 3024 | 3028 => 14,
            3022 | 3027 => UNREACHABLE,
            3018 | 3023 | 3025 | 3031 | 3032 | 3116 | 9208 => PREFLIGHT,
            3020 | 3033 | 9041 | 9043 => STILL_STARTING,
            3040..=3049 => 40,
            3070..=3079 => 70,
            4041..=4049 => BACKUP,
            2302 | 2305 | 4053 | 4062 | 9042 => USAGE,
            9028 => FAILED,
            9002 | 9016 | 9019..=9029 | 9103..=9105 | 9303 | 9304 => USAGE,
            9011..=9013 => UNREACHABLE,
            _ => FAILED,
        }
    }
}

/// Why a subcommand failed. Each has an entry in the table of codes.
#[derive(Clone, Debug)]
pub struct Problem {
    /// One of [`exit`].
    pub exit: i32,
    text: String,
    code: &'static ErrorCode,
}

impl Problem {
    /// With its line in the table of codes, which knows the exit code too.
    pub fn of(code: &'static ErrorCode, text: impl Into<String>) -> Problem {
        Problem { exit: exit::of(code), text: text.into(), code }
    }

    /// Its line in the table of codes.
    pub fn code(&self) -> &'static ErrorCode {
        self.code
    }

    /// With another exit code.
    pub fn exiting(self, exit: i32) -> Problem {
        Problem { exit, ..self }
    }

    /// The error, its cause, the next step and the code, on one line. A text that already contains a next step stays as
    /// it is; others are completed from the table.
    pub fn page(&self) -> String {
        let mut page = self.text.clone();
        if !names_a_next_step(&page) {
            // Some lines of the table refer to the message, which is here already.
            let more = [self.code.why, self.code.next].into_iter().filter(|part| !part.starts_with("the message"));
            more.for_each(|part| page = format!("{page}; {part}"));
        }
        format!("{} [{}]", self.code.with_procedure(&page), self.code)
    }
}

/// Texts put their next step after a semicolon, or name a command.
fn names_a_next_step(text: &str) -> bool {
    text.contains("; ") || text.contains("hsraft ") || text.contains("--")
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use state_machine::codes;

    use super::*;

    #[test]
    fn every_code_has_one_of_the_known_exit_codes() {
        let known = [1, 2, 3, 10, 11, 12, 13, 14, 15, 16, 20, 40, 41, 70];
        for code in codes::ALL {
            assert!(known.contains(&exit::of(code)), "{code} ends with {}", exit::of(code));
        }
    }

    /// Whatever stands in front: the reader learns what to do.
    #[test]
    fn a_bare_message_is_completed_from_the_table() {
        // HSR-9001 is nobody's: a test of the house sees to it.
        for code in codes::ALL.iter().copied().filter(|code| **code != codes::NOT_DONE) {
            let page = Problem::of(code, "no").page();
            assert!(page.ends_with(&format!(" [{code}]")), "{page}");
            let says_next = page.contains(code.next) || code.next.starts_with("the message");
            assert!(says_next && page.len() > "no [HSR-nnnn]".len(), "{page}");
        }
        let whole = "the key is used; make a new one with: hsraft member token create";
        assert_eq!(Problem::of(&codes::TOKEN_USED, whole).page(), format!("{whole} [HSR-1103]"));
    }
}
