//! CBOR in CTAP2 canonical form.
//!
//! Clients hash what they encode again, not what they received. So a value is read without regard to form, encoded
//! again, and refused unless that gives the same bytes. This also refuses duplicate, misplaced and trailing fields.

use std::collections::BTreeMap;

use minicbor::{Decoder, Encode, Encoder, data::Type, encode};

use crate::Error;

/// A value to encode.
pub enum Value<'a> {
    Null,
    Number(u64),
    Bytes(&'a [u8]),
    List(Vec<Value<'a>>),
    Texts(&'a BTreeMap<String, String>),
    /// In ascending order; absent ones are left out.
    Fields(Vec<(u8, Option<Value<'a>>)>),
    Encoded(&'a [u8]),
}

impl Value<'_> {
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("writing to memory cannot fail")
    }
}

impl Encode<()> for Value<'_> {
    fn encode<W: encode::Write>(&self, out: &mut Encoder<W>, (): &mut ()) -> Result<(), encode::Error<W::Error>> {
        match self {
            Value::Null => out.null()?.ok(),
            Value::Number(number) => out.u64(*number)?.ok(),
            Value::Bytes(bytes) => out.bytes(bytes)?.ok(),
            Value::List(items) => out.encode(items)?.ok(),
            Value::Texts(texts) => {
                let mut pairs = Vec::from_iter(*texts);
                pairs.sort_by_key(|(name, _)| name.len());
                out.map(pairs.len() as u64)?;
                pairs.into_iter().try_for_each(|(name, text)| out.str(name)?.str(text)?.ok())
            }
            Value::Fields(fields) => {
                let mut present = fields.iter().filter_map(|(key, value)| Some((*key, value.as_ref()?)));
                out.map(present.clone().count() as u64)?;
                present.try_for_each(|(key, value)| out.u8(key)?.encode(value)?.ok())
            }
            Value::Encoded(bytes) => out.writer_mut().write_all(bytes).map_err(encode::Error::write),
        }
    }
}

impl From<minicbor::decode::Error> for Error {
    fn from(_: minicbor::decode::Error) -> Error {
        Error::Malformed
    }
}

/// Calls `read` at the value of each field.
pub fn fields(input: &mut Decoder, mut read: impl FnMut(u8, &mut Decoder) -> Result<(), Error>) -> Result<(), Error> {
    (0..input.map()?.ok_or(Error::Malformed)?).try_for_each(|_| read(input.u8()?, input))
}

pub fn list<T>(
    input: &mut Decoder,
    (what, most): (&'static str, usize),
    read: impl Fn(&mut Decoder) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let count = input.array()?.and_then(|count| usize::try_from(count).ok()).ok_or(Error::Malformed)?;
    crate::check_range(what, count, most)?;
    (0..count).map(|_| read(input)).collect()
}

pub fn bytes<const N: usize>(input: &mut Decoder) -> Result<[u8; N], Error> {
    input.bytes()?.try_into().map_err(|_| Error::Malformed)
}

pub fn bytes_or_null<const N: usize>(input: &mut Decoder) -> Result<Option<[u8; N]>, Error> {
    if input.datatype()? == Type::Null { Ok(input.null().map(|()| None)?) } else { bytes(input).map(Some) }
}

pub fn texts(input: &mut Decoder, bytes_max: usize) -> Result<BTreeMap<String, String>, Error> {
    let (mut texts, mut size) = (BTreeMap::new(), 0);
    for pair in input.map_iter::<&str, &str>()? {
        let (name, text) = pair?;
        size += name.len() + text.len();
        crate::check_range("the size of a key's metadata", size, bytes_max)?;
        texts.insert(name.to_owned(), text.to_owned());
    }
    Ok(texts)
}
