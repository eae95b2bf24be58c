//! Expands `*` and `?` in the paths of `peer send`, because the shells of Windows leave that to the
//! program. File names on Windows cannot contain these two characters. Every other character is
//! taken literally.

use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::ensure;
use glob::{MatchOptions, Pattern};

use super::paths::quoted;

/// Replaces each path that has a wildcard with its matches, in the order of their names.
pub(super) fn expand(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for path in paths {
        if path.components().all(|part| pattern(part).is_none()) {
            all.push(path.clone());
            continue;
        }
        let found = matches(path);
        ensure!(
            !found.is_empty(),
            "cannot send {}: no file or folder matches it",
            quoted(path)
        );
        all.extend(found);
    }
    Ok(all)
}

/// Finds the paths that match. `glob::glob` is not used, because it panics at a name that is not
/// Unicode, and lets `.*` match the parent folder.
fn matches(path: &Path) -> Vec<PathBuf> {
    let mut found = vec![PathBuf::new()];
    for part in path.components() {
        match pattern(part) {
            Some(pattern) => {
                found = Vec::from_iter(found.iter().flat_map(|folder| inside(folder, &pattern)))
            }
            None => found.iter_mut().for_each(|path| path.push(part)),
        }
    }
    found.retain(|path| path.symlink_metadata().is_ok());
    found.sort();
    found
}

/// The pattern in lower case, if this part of a path has a wildcard.
fn pattern(part: Component<'_>) -> Option<Pattern> {
    let Component::Normal(name) = part else {
        return None;
    };
    let name = name.to_str().filter(|name| name.contains(['*', '?']))?;
    let mut text = name.to_lowercase().replace('[', "[[]");
    while text.contains("**") {
        text = text.replace("**", "*");
    }
    Pattern::new(&text).ok()
}

fn inside(folder: &Path, pattern: &Pattern) -> Vec<PathBuf> {
    // As in Unix shells, `*` does not match hidden files such as `.env` or `.git`.
    let options = MatchOptions {
        require_literal_leading_dot: true,
        ..MatchOptions::new()
    };
    let entries = fs::read_dir(Path::new(".").join(folder)).into_iter();
    let names = entries.flatten().flatten().map(|entry| entry.file_name());
    names
        .filter(|name| pattern.matches_with(&name.to_string_lossy().to_lowercase(), options))
        .map(|name| folder.join(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_as_a_user_of_windows_expects() {
        let root = std::env::temp_dir().join(format!("wildcards [{}]", std::process::id()));
        fs::create_dir_all(root.join("sub")).unwrap();
        for name in [".env", "B.TXT", "[1].md", "a.txt", "sub/c.txt", "É.md"] {
            fs::write(root.join(name), "").unwrap();
        }
        let expanded = |text: &str| {
            let found = expand(&[root.join(text)])?;
            let below = found.iter().map(|path| path.strip_prefix(&root).unwrap());
            anyhow::Ok(Vec::from_iter(below.map(Path::to_owned)))
        };
        for (text, expected) in [
            ("*.txt", &["B.TXT", "a.txt"][..]),
            ("**", &["B.TXT", "[1].md", "a.txt", "sub", "É.md"]),
            ("?.md", &["É.md"]),
            ("é*", &["É.md"]),
            ("[1]*", &["[1].md"]),
            (".*", &[".env"]),
            ("*/c.txt", &["sub/c.txt"]),
            ("missing[1]", &["missing[1]"]),
        ] {
            let expected = Vec::from_iter(expected.iter().map(PathBuf::from));
            assert_eq!(expanded(text).unwrap(), expected, "{text}");
        }
        let error = expanded("*.pdf").unwrap_err().to_string();
        assert!(
            error.ends_with("*.pdf\": no file or folder matches it"),
            "{error}"
        );
        fs::remove_dir_all(root).unwrap();
    }
}
