//! The names of commands, derived from the type so that no list of them can be incomplete.

use std::fmt;

use serde::{Deserialize, Deserializer, de};

use crate::command::Command;

impl Command {
    /// The name in the log, such as `rename_user`.
    pub fn name(&self) -> String {
        let mut name = VariantName(String::new());
        // The error ends the output after the name of the variant.
        let _ = fmt::write(&mut name, format_args!("{self:?}"));
        name.0
    }

    /// The [name](Command::name) of every variant. Tests compare it with what their generators produce.
    pub fn names() -> &'static [&'static str] {
        let mut names: &[&str] = &[];
        let _ = Command::deserialize(VariantList(&mut names));
        names
    }
}

/// Keeps the first word of the output, in snake case.
struct VariantName(String);

impl fmt::Write for VariantName {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for c in text.chars() {
            if !c.is_ascii_alphanumeric() {
                return Err(fmt::Error);
            }
            if c.is_ascii_uppercase() && !self.0.is_empty() {
                self.0.push('_');
            }
            self.0.push(c.to_ascii_lowercase());
        }
        Ok(())
    }
}

/// A deserializer without input, which keeps the list of variants that serde passes to it.
struct VariantList<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for VariantList<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: de::Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there is no input"))
    }

    fn deserialize_enum<V: de::Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_none_of_the_fields() {
        let secret = Command::LearnApiKey { prefix: "p".into(), secret_sha256: [7; 32] };
        for (command, name) in [(secret, "learn_api_key"), (Command::Elapse, "elapse")] {
            assert_eq!(command.name(), name);
            assert!(Command::names().contains(&name));
        }
    }
}
