//! Reads fields as Headscale and Tailscale do: `null` means absent, and `acl_tags` means `aclTags`.
//!
//! Only a struct has fields. The keys and values of a map are the caller's data, and stay as they are.

use serde::{
    Deserialize, Deserializer,
    de::{
        self, IntoDeserializer, MapAccess, Visitor,
        value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, value::RawValue};

/// Struct and field: an earlier reply has given this `null` the meaning "never".
const NULL_IS_A_VALUE: (&str, &str) = ("NodeBefore", "expiry");

/// The field that a name means, or else the name.
pub fn field_of(name: &str, fields: &[&str]) -> String {
    fn letters(text: &str) -> impl Iterator<Item = u8> {
        text.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    fields
        .iter()
        .copied()
        .find(|field| !fields.contains(&name) && letters(field).eq(letters(name)))
        .unwrap_or(name)
        .to_owned()
}

#[derive(Clone, Copy)]
pub struct Body<'a> {
    pub json: &'a RawValue,
    /// For a list that is required: Go writes an empty one as `null`.
    pub null_is_empty: bool,
}

impl<'a> Body<'a> {
    fn is_null(self) -> bool {
        self.json.get() == "null"
    }

    /// With repeated keys, which a struct refuses.
    fn entries(self) -> Result<impl Iterator<Item = (String, Body<'a>)>, Error> {
        struct Entries;
        impl<'a> Visitor<'a> for Entries {
            type Value = Vec<(String, &'a RawValue)>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                std::iter::from_fn(|| map.next_entry().transpose()).collect()
            }
        }
        let entries = self.json.deserialize_map(Entries).map_err(without_position)?;
        Ok(entries.into_iter().map(move |(name, json)| (name, Body { json, ..self })))
    }
}

/// It would count from the beginning of one value.
fn without_position(error: Error) -> Error {
    de::Error::custom(error.to_string().trim_end_matches(&format!(
        " at line {} column {}",
        error.line(),
        error.column()
    )))
}

impl<'a> IntoDeserializer<'a, Error> for Body<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'a> Deserializer<'a> for Body<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        self.json.deserialize_any(visitor).map_err(without_position)
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        of: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let named = self.entries()?.map(|(name, value)| (field_of(&name, fields), value));
        let present = named
            .filter(|(name, value)| !value.is_null() || self.null_is_empty || (of, name.as_str()) == NULL_IS_A_VALUE);
        visitor.visit_map(MapDeserializer::new(present))
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(MapDeserializer::new(self.entries()?.map(|(key, value)| (MapKey(key), value))))
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = Option::<Vec<&RawValue>>::deserialize(self.json).map_err(without_position)?;
        visitor.visit_seq(SeqDeserializer::new(items.into_iter().flatten().map(|json| Body { json, ..self })))
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let present = Vec::from_iter(self.entries().into_iter().flatten().filter(|(_, value)| !value.is_null()));
        match present.len() {
            1 => visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(present.into_iter()))),
            _ => self.json.deserialize_enum(name, variants, visitor).map_err(without_position),
        }
    }

    forward_to_deserialize_any! {
        <W: Visitor<'a>>
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct tuple tuple_struct
        identifier ignored_any
    }
}

/// JSON writes a number that is a key as text.
struct MapKey(String);

impl IntoDeserializer<'_, Error> for MapKey {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! parse_numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
            self.0.parse::<serde_json::Number>().map_err(without_position)?.$method(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for MapKey {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(self.0)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(self.0.into_deserializer())
    }

    parse_numbers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    parse_numbers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64);
    forward_to_deserialize_any! {
        <W: Visitor<'a>>
        bool f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct identifier
        ignored_any
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::access::sample::Sample;

    #[tokio::test]
    async fn null_is_absent_and_both_spellings_count() {
        let sample = Sample::new().await;
        let user = json!({ "name": "new", "email": null, "display_name": "New" });
        assert_eq!(sample.done("POST", "/api/v1/user", user).await["user"]["displayName"], "New");
        let node = sample.done("POST", "/api/v1/node/7/expire?disable_expiry=true", json!({})).await;
        assert_eq!(node["node"]["expiry"], json!(null));
        for (path, body, expected) in [
            ("v1/preauthkey", json!({ "user": "1", "aclTags": null, "reusable": null, "expiration": null }), 200),
            ("v1/node/7/approve_routes", json!({ "routes": null }), 200),
            ("v2/tailnet/-/dns/searchpaths", json!({ "searchPaths": null }), 200),
            ("v2/tailnet/-/dns/preferences", json!({ "magicDNS": null }), 400),
            ("v1/preauthkey", json!({ "aclTags": ["tag:prod"], "acl_tags": ["tag:stage"] }), 400),
        ] {
            assert_eq!(sample.ask("", "POST", &format!("/api/{path}"), body).await.0, expected, "{path}");
        }
    }
}
