//! The file of `--identity`, which keeps a peer's secret keys, so that it has the same peer address
//! at every start.
//!
//! The file has one line with the keys, and may have comments. It is created so that only its owner
//! can read it, and is refused if other users have any access.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use easypeers::Identity;
use easypeers_cli::file::{self, Text};
use easypeers_cli::platform::{disk, private_file};
use zeroize::Zeroizing;

/// Reads the keys, or creates the file with new ones if it does not exist.
pub(crate) fn load(path: &Path) -> anyhow::Result<Arc<Identity>> {
    let named = || format!("identity file {}", path.display());
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return create(path).with_context(named);
        }
        Err(error) => return Err(error).with_context(named),
    };
    if let Some(mode) = private_file::shared_mode(&metadata) {
        bail!(
            "{}: other users can read it (mode {mode:o}), but it holds a secret; run chmod 600 {}",
            named(),
            path.display()
        );
    }
    let text = file::read(path).with_context(named)?;
    Ok(Arc::new(parse(&text).with_context(named)?))
}

fn parse(text: &Text) -> anyhow::Result<Identity> {
    let mut lines = text.entries();
    let Some(line) = lines.next().transpose()? else {
        bail!("it has no keys; restore it from a backup, or delete it to get a new address");
    };
    let identity = Identity::from_text(line.text);
    let identity = identity.with_context(|| format!("line {}", line.number))?;
    if let Some(line) = lines.next() {
        bail!(line?.error("follows the keys; a file has one identity, and notes start with #"));
    }
    Ok(identity)
}

fn create(path: &Path) -> anyhow::Result<Arc<Identity>> {
    let mut seed = Zeroizing::new([0; 32]);
    rand::fill(&mut *seed);
    let identity = Identity::from_seed(&seed);
    private_file::create(path, identity.to_text().as_bytes())
        .map_err(|error| anyhow!("{error}; {}", disk::write_advice(path, &error)))?;
    Ok(Arc::new(identity))
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    use std::path::PathBuf;

    use super::*;

    /// A new folder, removed when dropped.
    struct Folder(PathBuf);

    impl Folder {
        fn new(name: &str) -> Self {
            let path = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
            fs::create_dir(&path).unwrap();
            Self(path)
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn the_same_file_is_the_same_peer() {
        let folder = Folder::new("identity-kept");
        let path = folder.0.join("me");
        let first = load(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(load(&path).unwrap().address(), first.address());
        assert_eq!(
            fs::read_dir(&folder.0).unwrap().count(),
            1,
            "no draft is left"
        );
    }

    #[test]
    fn a_file_that_an_editor_has_saved_is_the_same_peer() {
        let identity = Identity::from_seed(&[7; 32]);
        let keys = identity.to_text();
        let text = format!("\u{feff}# the peer in the shed\r\n\r\n{}\r\n", keys.trim());
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [text.as_bytes(), &wide] {
            let read = parse(&Text::new(saved)).unwrap();
            assert_eq!(read.address(), identity.address());
        }
        let error = parse(&Text::new(keys.repeat(2).as_bytes())).unwrap_err();
        assert!(error.to_string().starts_with("line 2 "), "{error}");
    }

    #[test]
    fn a_file_that_others_can_read_or_that_holds_no_keys_is_refused() {
        let folder = Folder::new("identity-refused");
        let path = folder.0.join("me");
        load(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let error = format!("{:#}", load(&path).unwrap_err());
        assert!(
            error.contains("640") && error.contains("chmod 600"),
            "{error}"
        );
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(&path, "hello\n").unwrap();
        let error = format!("{:#}", load(&path).unwrap_err());
        assert!(error.contains("identity file"), "{error}");
        let error = format!("{:#}", load(&folder.0.join("no/folder")).unwrap_err());
        assert!(error.contains("No such file"), "{error}");
    }
}
