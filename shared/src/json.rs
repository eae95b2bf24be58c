//! Helpers on top of `serde_json` that pick fields out of JSON objects, and leave the values
//! unparsed until they are needed.
//!
//! Our messages are exchanged with JavaScript programs, so we must read them as `JSON.parse` does.
//! A derived `Deserialize` would not: it refuses a repeated key, where `JSON.parse` takes the last
//! value, and it accepts an array in place of an object.
//!
//! The public `Json` type is one such unparsed value.

use std::borrow::Cow;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

/// The keys and values of an object, in their order.
pub(crate) fn entries(object: &str) -> Option<Vec<(&RawValue, &RawValue)>> {
    struct Entries;
    impl<'de> Visitor<'de> for Entries {
        type Value = Vec<(&'de RawValue, &'de RawValue)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }
    let mut reader = serde_json::Deserializer::from_str(object);
    let entries = reader.deserialize_map(Entries).ok()?;
    reader.end().ok().map(|()| entries)
}

/// Returns the value of each of `keys`, or its last value if the key is repeated. Returns `None` if
/// the text is not an object, or if a key is not valid Unicode.
pub(crate) fn fields<'a, const N: usize>(
    object: &'a str,
    keys: [&str; N],
) -> Option<[Option<&'a RawValue>; N]> {
    let mut fields = [None; N];
    for (key, value) in entries(object)? {
        let key = text(key)?;
        let mut slots = keys.iter().zip(&mut fields);
        if let Some((_, slot)) = slots.find(|(known, _)| **known == key) {
            *slot = Some(value);
        }
    }
    Some(fields)
}

/// Reads a string, which is borrowed unless it has escapes. Returns `None` for another type, or for
/// invalid Unicode such as an escaped lone surrogate.
pub(crate) fn text(value: &RawValue) -> Option<Cow<'_, str>> {
    let text = match value.get().contains('\\') {
        true => serde_json::from_str(value.get()).map(Cow::Owned),
        false => serde_json::from_str(value.get()).map(Cow::Borrowed),
    };
    text.ok()
}

/// The last value of one key of an object.
pub(crate) fn field<'a>(object: &'a str, key: &str) -> Option<&'a RawValue> {
    fields(object, [key]).and_then(|[value]| value)
}

/// Whether a field is present and has the value `true`.
pub(crate) fn is_true(field: Option<&RawValue>) -> bool {
    field.is_some_and(|value| value.get() == "true")
}

/// Reads a `u32`, and drops any fraction. Exponents are not supported, because `JSON.stringify`
/// writes none for a number in this range.
pub(crate) fn number(value: &RawValue) -> Option<u32> {
    let text = value.get();
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_plain = fraction.bytes().all(|byte| byte.is_ascii_digit());
    is_plain.then(|| whole.parse().ok())?
}

/// Whether arrays and objects are nested at most `most` deep. `serde_json` does not limit the depth
/// of raw values.
#[cfg(any(feature = "peer", test))]
pub(crate) fn is_shallow(json: &str, most: usize) -> bool {
    let (mut depth, mut quoted, mut escaped) = (0usize, false, false);
    for byte in json.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = quoted,
            b'"' => quoted = !quoted,
            b'{' | b'[' if !quoted => depth = depth.saturating_add(1),
            b'}' | b']' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > most {
            return false;
        }
    }
    true
}

/// A well-formed JSON value, as it is written. To read it, pass [`Json::get`] to `serde_json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Json<'a>(&'a str);

impl<'a> From<&'a RawValue> for Json<'a> {
    fn from(raw: &'a RawValue) -> Self {
        Self(raw.get())
    }
}

impl<'a> Json<'a> {
    /// The text.
    #[must_use]
    pub const fn get(self) -> &'a str {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(json: &str) -> &RawValue {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn the_last_value_of_a_key_counts() {
        let json = r#" {"a":1, "\u0062":[ "x" ], "a" : {"b":2}} "#;
        let found = fields(json, ["a", "b", "c"])
            .unwrap()
            .map(|field| field.map(RawValue::get));
        assert_eq!(found, [Some(r#"{"b":2}"#), Some(r#"[ "x" ]"#), None]);
    }

    #[test]
    fn numbers_lose_their_fraction() {
        for (text, expected) in [
            ("120", Some(120)),
            ("1.9", Some(1)),
            ("-1", None),
            ("1.5e3", None),
            ("4294967296", None),
            (r#""1""#, None),
        ] {
            assert_eq!(number(raw(text)), expected, "{text}");
        }
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(is_shallow(&nested(64), 64));
        assert!(!is_shallow(&nested(65), 64));
    }

    #[test]
    fn strings_are_borrowed_unless_they_have_escapes() {
        assert!(matches!(text(raw(r#""a""#)), Some(Cow::Borrowed("a"))));
        let original = "\"\\\n\0\u{1f600}";
        let quoted = serde_json::to_string(original).unwrap();
        assert_eq!(text(raw(&quoted)).unwrap(), original);
        assert_eq!((text(raw(r#""\ud800""#)), text(raw("7"))), (None, None));
    }

    #[test]
    fn entries_keep_their_order_and_their_text() {
        let entries = entries(r#"{"b": 1.0, "\u0061": []}"#).unwrap().into_iter();
        let texts = entries.map(|(key, value)| [key.get(), value.get()]);
        assert!(texts.eq([[r#""b""#, "1.0"], [r#""\u0061""#, "[]"]]));
    }

    #[test]
    fn anything_but_an_object_is_refused() {
        for text in [
            "",
            "{",
            "{}x",
            r#"{"a"}"#,
            r#"["a"]"#,
            r#""a""#,
            "7",
            r#"{"\ud800":1}"#,
        ] {
            assert!(fields(text, ["a"]).is_none(), "{text}");
        }
    }
}
