//! Rewrites SSH rules that name `*`, groups or other users as destinations. A login is possible on tagged nodes and on
//! one's own, so a rule becomes at most two: one for each.

use policy::hujson::edit::{Span, Splice, Step};
use serde_json::Value;

use super::{Converted, field, is_address, quoted};

const MEMBER: &str = "autogroup:member";
const TAGGED: &str = "autogroup:tagged";
const SELF: &str = "autogroup:self";

/// What happens to a rule of which a part has no equivalent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InexpressibleSsh {
    /// It stays, so that the policy is refused until somebody has corrected it.
    Keep,
    /// That part is removed.
    Remove,
}

/// Sources and destinations.
type Ends = (Vec<String>, Vec<String>);

pub(super) fn convert(converted: &mut Converted, inexpressible: InexpressibleSsh) -> Result<(), String> {
    let (text, document) = (converted.editor()?, converted.document()?);
    let spans = text.spans()?;
    let (mut edits, mut appended, mut end): (Vec<Splice>, String, usize) = Default::default();
    let in_rules = |span: &&Span| {
        !span.is_key && matches!(span.path.as_slice(), [section, Step::Index(_), ..] if section.is("ssh"))
    };
    let (mut src, mut dst) = (None, None);
    for span in spans.iter().filter(in_rules) {
        match span.path.as_slice() {
            [_, _, key] if key.is("src") => src = Some(span),
            [_, _, key] if key.is("dst") => dst = Some(span),
            [_, Step::Index(index)] => {
                end = span.bytes.end;
                let Some((src, dst)) = src.take().zip(dst.take()) else { continue };
                let Some(old) = text.read(src).zip(text.read(dst)) else { continue };
                let (rules, lost) = rewrite(&document, &old);
                let is_wildcard = lost.iter().all(|word| word == "*");
                if rules == [old] || (inexpressible == InexpressibleSsh::Keep && !is_wildcard) {
                    continue;
                }
                let lists = |(sources, targets): &Ends| {
                    [(src, sources), (dst, targets)]
                        .map(|(span, words)| (span.bytes.clone(), format!("[{}]", quoted(words))))
                };
                edits.extend(lists(&rules[0]));
                for rule in &rules[1..] {
                    appended += &format!(",\n    {}", text.spliced_part(span.bytes.clone(), lists(rule).into()));
                }
                converted.notes.push(note(*index, &rules, &lost));
            }
            _ => {}
        }
    }
    // At the end, so that the rules keep their numbers.
    edits.push((end..end, appended));
    converted.text = text.spliced(edits);
    Ok(())
}

fn note(index: usize, rules: &[Ends], lost: &[String]) -> String {
    let rules: Vec<String> = rules.iter().map(|(src, dst)| format!("[{}] to [{}]", quoted(src), quoted(dst))).collect();
    let note = format!("ssh[{index}] became {}", rules.join(", and a new rule "));
    match lost {
        [] => note,
        lost => format!(
            "{note}; this allows less than {} did, because SSH reaches only tagged nodes and a user's own nodes: tag \
             the shared nodes",
            quoted(lost)
        ),
    }
}

/// One or two rules, and the words of which they allow only a part.
fn rewrite(document: &Value, (src, dst): &Ends) -> (Vec<Ends>, Vec<String>) {
    let hosts = field(document, "hosts");
    let is_machine = |word: &str| is_address(word) || hosts.get(word).is_some();
    let is_tag = |word: &str| word.starts_with("tag:") || word == TAGGED;
    let members = |word: &String| match field(document, "groups")[word].as_array() {
        Some(members) => members.iter().filter_map(|member| member.as_str().map(str::to_owned)).collect(),
        None => vec![word.clone()],
    };
    let (mut sources, mut lost) = (Vec::new(), Vec::new());
    for word in src {
        match word.as_str() {
            "*" => sources.extend([MEMBER, TAGGED].map(str::to_owned)),
            _ if is_machine(word) => lost.push(word.clone()),
            _ => sources.push(word.clone()),
        }
    }
    let people: Vec<String> = sources.iter().filter(|word| !is_tag(word)).cloned().collect();
    let users: Vec<String> = people.iter().flat_map(members).collect();
    let is_source = |user: &String| users.contains(user) || users.iter().any(|word| word == MEMBER);
    // `shared` is reached by all sources; `owners` reach their own nodes.
    let (mut shared, mut owners) = (Vec::new(), Vec::new());
    for word in dst {
        match word.as_str() {
            _ if is_tag(word) => shared.push(word.clone()),
            SELF | MEMBER if people == sources => shared.push(word.clone()),
            _ if word.contains('@') && sources.iter().all(|source| source == word) => shared.push(word.clone()),
            SELF => owners.extend(people.clone()),
            "*" | MEMBER => {
                shared.extend((word == "*").then(|| TAGGED.to_owned()));
                owners.extend(people.clone());
                lost.push(word.clone());
            }
            _ => {
                owners.extend(members(word).into_iter().filter(|user| !is_machine(user) && is_source(user)));
                lost.push(word.clone());
            }
        }
    }
    let mut seen = std::collections::BTreeSet::new();
    owners.retain(|word| seen.insert(word.clone()));
    let own = vec![SELF.to_owned()];
    let rules = match () {
        () if owners.is_empty() => vec![(sources, shared)],
        () if owners == sources => vec![(sources, [shared, own].concat())],
        () if shared.is_empty() => vec![(owners, own)],
        () => vec![(sources, shared), (owners, own)],
    };
    (rules, lost)
}
