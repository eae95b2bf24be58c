//! Shows a path in a message as the user would type it.

use std::path::{MAIN_SEPARATOR, Path};

use crate::terminal::text::quote;

/// The path in quotes. Control characters are escaped, because another member may have chosen the
/// name.
pub(crate) fn quoted(path: &Path) -> String {
    quoted_with(MAIN_SEPARATOR, path)
}

fn quoted_with(separator: char, path: &Path) -> String {
    let text = path.to_str().map_or_else(|| format!("{path:?}"), quote);
    if separator == '/' {
        return text;
    }
    // Received names contain slashes, and `canonicalize` adds a prefix that nobody types.
    let text = text.replace(r"\\", r"\").replace('/', r"\");
    text.replace(r"\\?\UNC\", r"\\").replace(r"\\?\", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_keeps_its_vowel_signs() {
        assert_eq!(quoted_with('/', Path::new("फ़ोटो/कुल")), "\"फ़ोटो/कुल\"");
    }

    #[test]
    fn a_path_of_windows_has_single_backslashes() {
        for (path, shown) in [
            (r"got\src/dir.", r#""got\src\dir.""#),
            (r"\\?\C:\Users", r#""C:\Users""#),
            (r"\\?\UNC\server\share", r#""\\server\share""#),
            ("a\u{1b}b", r#""a\u{1b}b""#),
        ] {
            assert_eq!(quoted_with('\\', Path::new(path)), shown);
        }
        assert_eq!(quoted_with('/', Path::new("got/a")), r#""got/a""#);
    }
}
