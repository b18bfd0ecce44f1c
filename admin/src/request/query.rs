//! The query of a URL, read into a struct.

use std::{
    collections::BTreeMap,
    ops::{Deref, RangeInclusive},
    str::FromStr,
};

use api::Empty;
use axum::{
    extract::FromRequestParts,
    http::{Method, request::Parts},
};
use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer,
    de::{
        DeserializeOwned, Error as _, IntoDeserializer, Visitor,
        value::{Error, MapDeserializer},
    },
    forward_to_deserialize_any,
};
use state_machine::Timestamp;

use crate::{caller::Caller, status::ApiError};

/// The parameters of a request. Empty ones are as good as absent, and a name that occurs twice keeps its first value.
#[derive(Default)]
pub struct Query<T = Empty> {
    pub consistency: Option<Consistency>,
    pub parameters: T,
}

/// The read consistency. By default, a response is current, or is marked with `x-hsraft-stale` if there is no quorum.
/// `local` does not contact other members. `linearizable` fails without a quorum.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    Local,
    Linearizable,
}

impl<T> Query<T> {
    pub fn of(parameters: T) -> Query<T> {
        Query { consistency: None, parameters }
    }
}

impl<T> Deref for Query<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.parameters
    }
}

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Query<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let mut values = pairs(parts.uri.query().unwrap_or_default());
        // A member's lists are always its own, whichever user they ask for.
        if parts.method == Method::GET && parts.extensions.get::<Caller>().is_some_and(|it| it.rights.is_member()) {
            values.retain(|name, _| !matches!(name.as_str(), "user" | "id" | "name" | "email"));
        }
        let consistency = values.get("consistency").map(|text| Parameter { name: "consistency", text });
        let consistency = consistency.map(Consistency::deserialize).transpose().map_err(invalid)?;
        Ok(Query { consistency, parameters: from_pairs(&values)? })
    }
}

/// The parameters `since` and `until`.
pub fn time_range(since: Option<&str>, until: Option<&str>) -> Result<RangeInclusive<Timestamp>, ApiError> {
    let time = |name, text: Option<&str>, default| {
        let Some(text) = text else { return Ok(Timestamp(default)) };
        Timestamp::parse(text)
            .ok_or_else(|| invalid(Parameter { name, text }.expected("a time such as 2027-01-05T02:00:00Z")))
    };
    let range = time("since", since, 0)?..=time("until", until, u64::MAX)?;
    if range.is_empty() { Err(ApiError::invalid("since is later than until; exchange them")) } else { Ok(range) }
}

/// The names and values of a query or a form.
pub fn pairs(text: &str) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for (name, value) in url::form_urlencoded::parse(text.as_bytes()) {
        if !value.trim().is_empty() {
            values.entry(name.into_owned()).or_insert_with(|| value.trim().to_owned());
        }
    }
    values
}

/// Reads [`pairs`] into a struct.
pub fn from_pairs<T: DeserializeOwned>(values: &BTreeMap<String, String>) -> Result<T, ApiError> {
    T::deserialize(Parameters(values)).map_err(invalid)
}

struct Parameters<'a>(&'a BTreeMap<String, String>);

impl<'de> Deserializer<'de> for Parameters<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let named = self.0.iter().map(|(name, text)| (super::fields::field_of(name, fields), Parameter { name, text }));
        visitor.visit_map(MapDeserializer::new(named))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map enum identifier ignored_any
    }
}

fn invalid(error: Error) -> ApiError {
    ApiError::invalid(error.to_string().replace("missing field", "missing parameter"))
}

/// One value. `serde_urlencoded` would not name it in errors, and reads fewer spellings of a flag than Headscale.
struct Parameter<'a> {
    name: &'a str,
    text: &'a str,
}

impl Parameter<'_> {
    fn expected(&self, what: &str) -> Error {
        let text: String = self.text.chars().take(100).collect();
        Error::custom(format!("{} is {text:?}; it must be {what}", self.name))
    }

    fn number<N: FromStr>(&self, what: &str) -> Result<N, Error> {
        self.text.parse().map_err(|_| self.expected(what))
    }
}

impl<'de> IntoDeserializer<'de> for Parameter<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! deserialize_numbers {
    ($($method:ident $visit:ident $expected:literal,)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.number($expected)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Parameter<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.text)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    /// The spellings of Go's `strconv.ParseBool`.
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.text {
            "true" | "True" | "TRUE" | "t" | "T" | "1" => visitor.visit_bool(true),
            "false" | "False" | "FALSE" | "f" | "F" | "0" => visitor.visit_bool(false),
            _ => Err(self.expected("true or false")),
        }
    }

    deserialize_numbers! {
        deserialize_u8 visit_u8 "a whole number up to 255",
        deserialize_u16 visit_u16 "a whole number up to 65535",
        deserialize_u32 visit_u32 "a whole number up to 4294967295",
        deserialize_u64 visit_u64 "a whole number",
        deserialize_i8 visit_i8 "a whole number from -128 to 127",
        deserialize_i16 visit_i16 "a whole number from -32768 to 32767",
        deserialize_i32 visit_i32 "a whole number from -2147483648 to 2147483647",
        deserialize_i64 visit_i64 "a whole number",
        deserialize_f32 visit_f32 "a number",
        deserialize_f64 visit_f64 "a number",
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match variants.split_last() {
            Some((last, others)) if !variants.contains(&self.text) => {
                Err(self.expected(&format!("{} or {last}", others.join(", "))))
            }
            _ => visitor.visit_enum(self.text.into_deserializer()),
        }
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct newtype_struct seq tuple tuple_struct map struct identifier
        ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default)]
    struct Parameters {
        user: Option<String>,
        all: bool,
        limit: Option<u64>,
    }

    fn read(query: &str) -> Result<Parameters, String> {
        from_pairs(&pairs(query)).map_err(|error| error.message().to_owned())
    }

    #[test]
    fn values_are_read_as_programs_write_them() {
        assert_eq!(read("user=&limit=%20&other=x"), Ok(Parameters::default()));
        let expected = Parameters { user: Some("7".into()), all: true, limit: Some(3) };
        assert_eq!(read("user=+7&user=8&all=True&limit=3"), Ok(expected));
    }

    #[test]
    fn every_type_of_number_is_read() {
        macro_rules! check {
            ($($number:ty)*) => {$(
                assert_eq!(<$number>::deserialize(Parameter { name: "n", text: "7" }).unwrap().to_string(), "7");
            )*};
        }
        check!(u8 u16 u32 u64 usize i8 i16 i32 i64 f32 f64);
    }

    #[test]
    fn an_invalid_value_is_refused_and_named() {
        assert_eq!(read("all=yes").unwrap_err(), r#"all is "yes"; it must be true or false"#);
        for limit in ["-1", "many", "1.5", "99999999999999999999"] {
            let expected = format!("limit is {limit:?}; it must be a whole number");
            assert_eq!(read(&format!("limit={limit}")), Err(expected));
        }
    }
}
