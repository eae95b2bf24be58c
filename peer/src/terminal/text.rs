//! Shows a name, a topic or another text of a user inside one of the program's messages.

use easypeers::visible;

/// The text in double quotes. Quotes, backslashes and control characters are escaped. Unlike
/// `{:?}`, this leaves alone the vowel signs and joiners that many scripts and emoji need.
pub(crate) fn quote(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", visible(&text).replace('\t', r"\t"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_is_shown_as_it_is_typed() {
        for text in ["कुमार", "น้ำผึ้ง", "علی\u{200c}رضا", "👩\u{200d}💻", "e\u{301}"]
        {
            assert_eq!(quote(text), format!("\"{text}\""));
        }
        let escaped = r#""\"a\\\t\n\u{1b}\u{202e}""#;
        assert_eq!(quote("\"a\\\t\n\u{1b}\u{202e}"), escaped);
    }
}
