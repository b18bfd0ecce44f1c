//! The one way to parse YAML: size, nesting and the expansion of aliases are bounded first.
//!
//! The library's time grows with the square of the depth of brackets, and it checks its own limit only afterwards.
//! Parsers of YAML 1.2, such as `serde-saphyr`, have limits of their own, but refuse files that Headscale reads.

use std::{cell::Cell, fmt, marker::PhantomData};

use serde::de::{self, DeserializeOwned, DeserializeSeed, VariantAccess};
use yaml_serde::Value;

/// The longest real files are lists of DNS records, at about 100 bytes a record.
const BYTES_MAX: usize = 8 << 20;
/// As in policies. Real files have fewer than ten levels.
const DEPTH_MAX: usize = 64;
/// What aliases may add to a text, in values and bytes of strings: the size of the longest policy.
const EXPANSION_MAX: usize = 1 << 20;

/// Why a text was not parsed.
#[derive(Debug)]
pub enum YamlError {
    TooLong,
    /// With the line, where it is known.
    TooDeep(Option<usize>),
    TooManyAliases,
    Invalid(yaml_serde::Error),
}

impl YamlError {
    /// The line, counted from 1.
    pub fn line(&self) -> Option<usize> {
        match self {
            YamlError::TooDeep(line) => *line,
            YamlError::Invalid(error) => error.location().map(|location| location.line()),
            YamlError::TooLong | YamlError::TooManyAliases => None,
        }
    }

    /// Whether the text exceeds a limit, whatever its syntax.
    pub fn is_over_limit(&self) -> bool {
        !matches!(self, YamlError::Invalid(_))
    }
}

impl fmt::Display for YamlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            YamlError::TooLong => {
                write!(f, "the text is larger than {} MiB; check that this is the right file", BYTES_MAX >> 20)
            }
            YamlError::TooDeep(line) => {
                let place = line.map(|line| format!(" at line {line}")).unwrap_or_default();
                write!(
                    f,
                    "the text is nested more than {DEPTH_MAX} levels deep{place}; close every [ and {{, and check that \
                     this is the right file"
                )
            }
            YamlError::TooManyAliases => write!(
                f,
                "aliases (*name) expand the text by more than {} MiB; remove aliases that repeat other aliases or long \
                 values",
                EXPANSION_MAX >> 20
            ),
            YamlError::Invalid(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for YamlError {}

/// Parses YAML, or JSON, in time and memory that are proportional to its length.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    parse_with(text, PhantomData)
}

/// A configuration file as Go reads it: its first document, with `<<` merged.
pub fn parse_file(text: &str) -> Result<Value, YamlError> {
    let mut value: Value = parse(first_document(text).0)?;
    // What is merged may have a `<<` of its own.
    for _ in 0..DEPTH_MAX {
        let before = value.clone();
        value.apply_merge().map_err(YamlError::Invalid)?;
        if value == before {
            break;
        }
    }
    Ok(value)
}

/// The text up to the end of its first document, and the line of that end if more than comments follow.
pub fn first_document(text: &str) -> (&str, Option<usize>) {
    let is_marker = |line: &str| {
        let rest = line.strip_prefix("---").or_else(|| line.strip_prefix("..."));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(is_space))
    };
    let is_content = |line: &str| {
        let rest = if is_marker(line) { &line[3..] } else { line };
        !rest.trim().is_empty() && !rest.trim_start().starts_with(['#', '%'])
    };
    let (mut end, mut has_begun) = (0, false);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if has_begun && is_marker(line) {
            return (&text[..end], text[end..].lines().any(is_content).then_some(index + 1));
        }
        has_begun |= is_content(line);
        end += line.len();
    }
    (text, None)
}

/// [`parse`] with a seed, which may borrow from the text.
#[expect(clippy::disallowed_methods, reason = "the limits are checked here")]
pub fn parse_with<'de, S: DeserializeSeed<'de>>(text: &'de str, seed: S) -> Result<S::Value, YamlError> {
    if text.len() > BYTES_MAX {
        return Err(YamlError::TooLong);
    }
    check_brackets(text)?;
    // Without aliases a byte of text makes less than two values or bytes.
    let (budget, exceeded) = (Cell::new(2 * text.len() + EXPANSION_MAX), Cell::new(None));
    let measure = Measure { depth: 0, budget: &budget, exceeded: &exceeded };
    measure.deserialize(yaml_serde::Deserializer::from_str(text)).map_err(|error| match exceeded.take() {
        Some(limit) => limit,
        // The library's own limit for aliases.
        None if error.to_string().starts_with("repetition limit") => YamlError::TooManyAliases,
        None => YamlError::Invalid(error),
    })?;
    seed.deserialize(yaml_serde::Deserializer::from_str(text)).map_err(YamlError::Invalid)
}

/// Where a character stands inside brackets (libyaml, `scanner.c`).
#[derive(Clone, Copy)]
enum Place {
    BetweenTokens,
    Plain,
    /// After a space in a plain value, where `#` starts a comment.
    PlainAfterSpace,
    SingleQuoted,
    DoubleQuoted,
    AfterBackslash,
    Comment,
    /// The name after `&` or `*`.
    Anchor,
    Tag,
    /// `!<…>`.
    VerbatimTag,
}

const PLACES: [Place; 10] = {
    use Place::*;
    [
        BetweenTokens,
        Plain,
        PlainAfterSpace,
        SingleQuoted,
        DoubleQuoted,
        AfterBackslash,
        Comment,
        Anchor,
        Tag,
        VerbatimTag,
    ]
};

/// Bounds the depth of `[` and `{`.
///
/// Outside brackets only a parser knows whether a `[` is text, so every one is taken for a possible start. Inside them
/// the tokens do not depend on indentation. All these readings are followed at once, keeping the greatest depth for each
/// [`Place`]: no quotation mark or comment can hide a level.
fn check_brackets(text: &str) -> Result<(), YamlError> {
    let mut depths = [0; PLACES.len()];
    let mut line = 1;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let mut next = [0; PLACES.len()];
        next[Place::BetweenTokens as usize] = usize::from(matches!(c, '[' | '{'));
        let ends_word = chars.peek().is_none_or(|after| is_space(*after));
        for (place, depth) in PLACES.into_iter().zip(depths).filter(|(_, depth)| *depth > 0) {
            let place = place.after(c, ends_word);
            let depth = match (place, c) {
                (Place::BetweenTokens, '[' | '{') => depth + 1,
                (Place::BetweenTokens, ']' | '}') => depth - 1,
                _ => depth,
            };
            next[place as usize] = depth.max(next[place as usize]);
        }
        // The library skips a byte-order mark at the start of a line, and reads it as text elsewhere.
        if c == '\u{feff}' {
            let between = Place::BetweenTokens as usize;
            next[between] = next[between].max(depths[between]);
        }
        if next[Place::BetweenTokens as usize] > DEPTH_MAX {
            return Err(YamlError::TooDeep(Some(line)));
        }
        line += usize::from(c == '\n');
        depths = next;
    }
    Ok(())
}

impl Place {
    /// The place after `c`. `ends_word`: a space or the end follows.
    fn after(self, c: char, ends_word: bool) -> Place {
        use Place::*;
        let is_indicator = matches!(c, '[' | ']' | '{' | '}' | ',');
        match (self, c) {
            (SingleQuoted, '\'') | (DoubleQuoted, '"') | (VerbatimTag, '>') => BetweenTokens,
            (DoubleQuoted, '\\') => AfterBackslash,
            (AfterBackslash, _) => DoubleQuoted,
            (Comment, _) if is_break(c) => BetweenTokens,
            (SingleQuoted | DoubleQuoted | Comment | VerbatimTag, _) => self,
            _ if is_indicator => BetweenTokens,
            (Tag, '<') => VerbatimTag,
            (Tag, _) if is_space(c) => BetweenTokens,
            (Tag, _) => Tag,
            (Anchor, _) if c.is_ascii_alphanumeric() || matches!(c, '-' | '_') => Anchor,
            (PlainAfterSpace, '#') => Comment,
            (Plain | PlainAfterSpace, ':') if ends_word => BetweenTokens,
            (Plain | PlainAfterSpace, _) if is_space(c) => PlainAfterSpace,
            (Plain | PlainAfterSpace, _) => Plain,
            (_, '\'') => SingleQuoted,
            (_, '"') => DoubleQuoted,
            (_, '#') => Comment,
            (_, '&' | '*') => Anchor,
            (_, '!') => Tag,
            (_, '?' | ':') => BetweenTokens,
            (_, '-') if ends_word => BetweenTokens,
            _ if is_space(c) => BetweenTokens,
            _ => Plain,
        }
    }
}

fn is_break(c: char) -> bool {
    matches!(c, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t') || is_break(c)
}

/// Visits all values as aliases expand them, and keeps none.
#[derive(Clone, Copy)]
struct Measure<'a> {
    depth: usize,
    /// How many more values and bytes of strings there may be.
    budget: &'a Cell<usize>,
    exceeded: &'a Cell<Option<YamlError>>,
}

impl Measure<'_> {
    fn spend<E: de::Error>(self, cost: usize) -> Result<(), E> {
        let left = self.budget.get().checked_sub(cost).ok_or_else(|| self.stop::<E>(YamlError::TooManyAliases))?;
        self.budget.set(left);
        Ok(())
    }

    fn deeper<E: de::Error>(self) -> Result<Self, E> {
        match self.depth < DEPTH_MAX {
            true => Ok(Measure { depth: self.depth + 1, ..self }),
            false => Err(self.stop(YamlError::TooDeep(None))),
        }
    }

    fn stop<E: de::Error>(self, limit: YamlError) -> E {
        self.exceeded.set(Some(limit));
        E::custom("a limit is exceeded")
    }
}

impl<'de> DeserializeSeed<'de> for Measure<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.spend::<D::Error>(1)?;
        deserializer.deserialize_any(self)
    }
}

macro_rules! ignore_scalars {
    ($($visit:ident($($kind:ty)?)),*) => {
        $(fn $visit<E: de::Error>(self $(, _: $kind)?) -> Result<(), E> {
            Ok(())
        })*
    };
}

impl<'de> de::Visitor<'de> for Measure<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any YAML value")
    }

    ignore_scalars!(visit_unit(), visit_none(), visit_bool(bool), visit_f64(f64));
    ignore_scalars!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128));

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.spend(text.len())
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let inner = self.deeper::<A::Error>()?;
        while items.next_element_seed(inner)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let inner = self.deeper::<A::Error>()?;
        while entries.next_entry_seed(inner, inner)?.is_some() {}
        Ok(())
    }

    /// A value with a tag.
    fn visit_enum<A: de::EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let ((), value) = tagged.variant_seed(self)?;
        value.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deep_brackets_are_refused_before_the_parser_runs() {
        let levels = ["[", "{", "{a: ", "[\n", "[\"]\",", "[']',", "[\"\\\"]\",", "[ #]\n", "[a #]\n,", "[it's,"];
        let rare = ["[!<]> ", "[!a' ", "[&a ']',", "[a: ']',", "[?']',", "[\n\u{feff}']',", "[#\u{2028}"];
        for level in levels.into_iter().chain(rare) {
            for start in ["", "a: it's\nb: ", "a: |\n  \"\nb: "] {
                let text = format!("{start}{}", level.repeat(100_000));
                assert!(matches!(check_brackets(&text), Err(YamlError::TooDeep(Some(_)))), "{start:?} {level:?}");
            }
        }
        assert_eq!(
            parse::<Value>(&format!("a: 1\nb: {}", "[".repeat(100_000))).unwrap_err().to_string(),
            "the text is nested more than 64 levels deep at line 2; close every [ and {, and check that this is the \
             right file"
        );
    }

    #[test]
    fn size_indentation_and_aliases_are_bounded() {
        let error = |text: &str| parse::<Value>(text).unwrap_err();
        assert!(matches!(error(&"#".repeat(BYTES_MAX + 1)), YamlError::TooLong));
        assert!(matches!(error(&"- ".repeat(10_000)), YamlError::TooDeep(None)));
        assert!(matches!(error("&a [*a]"), YamlError::TooDeep(None)));
        let level = |n: usize| format!("k{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
        let nested = format!("k0: &a0 x\n{}", (1..12).map(level).collect::<String>());
        assert!(matches!(error(&nested), YamlError::TooManyAliases));
        let long = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(10_000));
        assert!(matches!(error(&long), YamlError::TooManyAliases));
        assert!(!error("a: [").is_over_limit() && error("a: 1\nb: [\n").line().is_some());
    }

    #[test]
    fn what_go_reads_beyond_the_standard_is_read() {
        for (lenient, standard) in [
            ("a: \"x\"# c\n", "a: x"),
            ("a: [x]# c\n", "a: [x]"),
            ("a: [\n\tx,\n\ty]\n", "a: [x, y]"),
            ("a: |\n  x", "a: x"),
        ] {
            assert_eq!(parse_file(lenient).unwrap(), parse_file(standard).unwrap(), "{lenient:?}");
        }
    }

    #[test]
    fn real_files_are_far_below_the_limits() {
        let entry = |n: usize| {
            format!("# it's [{n}]\nk{n}: {{a: ['[::1]:53', \"x]\", it's], b: *shared, c: !tag 1.5, d: ~}} # :-]\n")
        };
        let text = format!("shared: &shared [1, true]\n{}", (0..2_000).map(entry).collect::<String>());
        assert_eq!(parse::<Value>(&text).unwrap()["k1999"]["b"][1], true);
        assert_eq!(parse::<Value>("").unwrap(), Value::Null);
        parse::<Value>(&("[".repeat(DEPTH_MAX) + &"]".repeat(DEPTH_MAX))).unwrap();
    }
}
