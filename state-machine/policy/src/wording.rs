//! How the texts of errors are shown.
//!
//! The state machine stores the text of a rejected policy, and members of different versions must store the same bytes.
//! So the parser's texts never change; a phrase that is hard to read gets a line here instead.

/// A stored phrase, and what is shown for it. Applied in this order.
const PHRASES: &[(&str, &str)] = &[
    (" is nobody in particular", " does not identify a specific user, group, tag or host"),
    (" is nobody", " matches no user or node"),
    (", wanted ", ", expected "),
    ("the tailnet's users are of ", "the tailnet's domain is "),
    (
        "the tests up to this one take too long in a tailnet of this size; remove tests, or name single users and tags in \
         them instead of",
        "the tests take too long for a tailnet of this size; remove tests, or test individual users and tags instead of",
    ),
    ("the comment that begins here has no end", "unterminated comment"),
    ("the text in quotes that begins here has no end on its line", "unterminated string"),
    ("there is something after the end", "unexpected text after the end of the document"),
    ("unknown escape in quotes", "unknown escape sequence in a string"),
    (" is given twice", " appears twice"),
    ("must be text in quotes", "must be a string"),
    (", not text in quotes", ", not a string"),
    ("a list of texts", "a list of strings"),
    ("known here: ", "valid fields: "),
    ("there are autogroup:member, ", "valid names are autogroup:member, "),
    (" is an older spelling: write ", " is an old syntax: use "),
    ("sets stand too deep in each other", "ipsets are nested too deeply"),
    ("sets name each other too often", "ipsets refer to each other too often"),
    (" cannot stand here", " is not allowed here"),
    ("names are not looked up", "DNS names are not resolved"),
    ("name users, ", "use users, "),
    ("name tags as dst", "use tags as dst"),
    ("name a part of 100.64", "use a part of 100.64"),
    ("name several groups as src of one rule", "combine several groups in the src of one rule"),
    ("name groups and tags instead of single users", "use groups and tags instead of individual users"),
    ("name recorders in the field recorder of SSH rules", "list recorders in the recorder field of SSH rules"),
    ("rules may be about autogroup:self", "rules can use autogroup:self"),
    ("ports end at 65535", "the highest port is 65535"),
    (
        "leave the section out: a rule that needs a posture would let nobody through",
        "remove the section: a rule that requires a posture would never match",
    ),
    ("leave it out only if the rule may hold without it", "remove it only if the rule is safe without it"),
    (" is not part of the policy here", " is not part of the policy in hsraft"),
    ("what no rule accepts is denied", "traffic that no rule accepts is denied"),
    ("hosts and * cannot be told apart by SSH", "SSH rules do not support hosts or *"),
    (
        " means nodes of several people: whoever src names could log in on other people's machines",
        " includes nodes of several users, so users in src could log in to other users' nodes",
    ),
    (
        "to let people log in on their own machines; give shared machines a tag",
        "to let users log in to their own nodes, and tag shared nodes",
    ),
    ("this server has no relay for access from the internet", "this server does not support Funnel"),
    ("it switches clients off until somebody runs", "it disconnects clients until someone runs"),
    (
        "this is a wide character of Chinese typing: write the ASCII one",
        "this is a wide character from a Chinese input method: use the ASCII one",
    ),
];

/// The stored text of a [`PolicyError`](crate::PolicyError) as it is shown to people.
pub fn shown(stored: &str) -> String {
    reworded(stored, PHRASES)
}

/// Replaces phrases, except in double quotes: what stands there is the user's.
pub fn reworded(stored: &str, phrases: &[(&str, &str)]) -> String {
    let mut is_escaped = false;
    let parts = stored.split_inclusive(|c| {
        let ends_part = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        ends_part
    });
    let reword = |part: &str| phrases.iter().fold(part.to_owned(), |text, (stored, shown)| text.replace(stored, shown));
    parts.enumerate().map(|(nth, part)| if nth % 2 == 0 { reword(part) } else { part.to_owned() }).collect()
}

#[cfg(test)]
mod tests {
    use crate::Policy;

    #[test]
    fn an_error_is_stored_as_released_and_shown_reworded() {
        let error = Policy::parse("{} x").map(drop).unwrap_err();
        assert_eq!(error.stored_text(), "line 1, column 4: there is something after the end");
        assert_eq!(error.to_string(), "line 1, column 4: unexpected text after the end of the document");
    }
}
