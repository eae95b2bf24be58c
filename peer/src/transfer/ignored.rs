//! Decides which files and subfolders `peer send --gitignore` leaves out.
//!
//! In a repository, git itself is asked, because only git knows which files are tracked and which
//! settings apply. Outside a repository, or if git fails, the `.gitignore` files are read instead.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::rc::Rc;

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::screen::Screen;

/// The rules for the entries of one folder. All paths must be absolute and free of symbolic links.
#[derive(Clone)]
pub(super) enum Rules {
    /// Git has listed which files it wants.
    Listed(Rc<Listing>),
    /// The patterns of this folder and of those above it. The innermost comes last, and has
    /// priority.
    Patterns(Vec<Rc<Gitignore>>),
}

/// The output of `git ls-files` for a folder. The paths are normalised by [`key`].
pub(super) struct Listing {
    /// The files that are tracked or not ignored, and the folders that contain them.
    wanted: HashSet<PathBuf>,
    /// The paths that git ignores. A folder that is in neither set is empty, and is sent.
    ignored: HashSet<PathBuf>,
}

impl Rules {
    /// The rules for a folder on the command line. The folder itself is sent even if git ignores
    /// it.
    pub(super) fn of(folder: &Path, screen: &Screen) -> Self {
        let repository = folder.ancestors().find(|ancestor| is_repository(ancestor));
        if let Some(listing) = repository.and_then(|_| Listing::of(folder, screen)) {
            return Self::Listed(listing.into());
        }
        // A `.gitignore` in the home folder is skipped. It usually belongs to a repository of
        // dotfiles and contains `*`, which would exclude everything.
        let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
        let counts = |ancestor: &&Path| {
            *ancestor == folder
                || (Some(*ancestor) != home.as_deref()
                    && repository.is_none_or(|top| ancestor.starts_with(top)))
        };
        let folders = Vec::from_iter(folder.ancestors().take_while(counts));
        let (global, _) = GitignoreBuilder::new(repository.unwrap_or(folder)).build_global();
        let own = folders
            .iter()
            .rev()
            .flat_map(|ancestor| patterns(ancestor, screen));
        Self::Patterns([global.into()].into_iter().chain(own).collect())
    }

    /// The rules for a subfolder that the current rules do not ignore.
    pub(super) fn enter(&self, folder: &Path, screen: &Screen) -> Self {
        match self {
            _ if is_repository(folder) => Self::of(folder, screen),
            Self::Listed(_) => self.clone(),
            Self::Patterns(above) => Self::Patterns(
                above
                    .iter()
                    .cloned()
                    .chain(patterns(folder, screen))
                    .collect(),
            ),
        }
    }

    /// Whether this entry of the folder is left out. `.git` always is.
    pub(super) fn ignore(&self, path: &Path, is_folder: bool) -> bool {
        match self {
            // `.git` contains the whole history, and the URL of a remote may contain a token.
            _ if path.ends_with(".git") => true,
            Self::Listed(listing) => {
                let key = key(path);
                !listing.wanted.contains(&key) && (!is_folder || listing.ignored.contains(&key))
            }
            Self::Patterns(patterns) => {
                let mut verdicts = patterns
                    .iter()
                    .rev()
                    .map(|matcher| matcher.matched(path, is_folder));
                verdicts
                    .find(|verdict| !verdict.is_none())
                    .is_some_and(|verdict| verdict.is_ignore())
            }
        }
    }
}

impl Listing {
    /// Runs git. Returns `None` if git fails, or if it ignores this folder as a whole.
    fn of(folder: &Path, screen: &Screen) -> Option<Self> {
        let list = |flags: &[&str]| {
            let output = git(
                folder,
                &[&["ls-files", "-z", "--others", "--exclude-standard"], flags].concat(),
            )?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr)
                    .lines()
                    .next()
                    .unwrap_or_default()
                    .to_owned());
            }
            let names = output
                .stdout
                .split(|byte| *byte == 0)
                .filter(|name| !name.is_empty());
            Ok(HashSet::from_iter(names.map(|name| {
                key(&folder.join(&*String::from_utf8_lossy(name)))
            })))
        };
        let listing = list(&["--cached"]).and_then(|files: HashSet<PathBuf>| {
            if files.is_empty()
                && git(folder, &["check-ignore", "--quiet", "."])?
                    .status
                    .success()
            {
                return Ok(None);
            }
            let wanted = files
                .iter()
                .flat_map(|file| file.ancestors())
                .collect::<HashSet<_>>();
            let wanted = wanted.into_iter().map(Path::to_owned).collect();
            // Some versions of git fail to list ignored paths inside an ignored folder. Ignored
            // subfolders are then sent as empty folders.
            let ignored = list(&["--ignored", "--directory"]).unwrap_or_default();
            Ok(Some(Self { wanted, ignored }))
        });
        listing.unwrap_or_else(|reason| {
            screen.note(&format!(
                "warning: git cannot list {} ({reason}), so --gitignore also leaves out tracked files that match a pattern",
                super::paths::quoted(folder)
            ));
            None
        })
    }
}

fn git(folder: &Path, arguments: &[&str]) -> Result<Output, String> {
    let mut git = Command::new("git");
    // `core.fsmonitor` names a program that git runs, and the repository may come from a stranger.
    git.args(["-c", "core.fsmonitor=", "-C"])
        .arg(folder)
        .args(arguments);
    // If `peer` runs in a git hook, these variables point to the hook's repository.
    for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
        git.env_remove(name);
    }
    git.output().map_err(|error| error.to_string())
}

fn is_repository(folder: &Path) -> bool {
    folder.join(".git").exists()
}

/// Normalises a path for comparisons. On Windows and macOS, git may spell a name with another case
/// or Unicode composition than the file system does.
fn key(path: &Path) -> PathBuf {
    let path = path.to_string_lossy();
    match cfg!(any(windows, target_os = "macos")) {
        true => super::folder::folded(&path).into(),
        false => path.into_owned().into(),
    }
}

/// Reads the ignore patterns from this folder's own `.git/info/exclude` and `.gitignore`.
fn patterns(folder: &Path, screen: &Screen) -> Option<Rc<Gitignore>> {
    let mut builder = GitignoreBuilder::new(folder);
    for file in [".git/info/exclude", ".gitignore"].map(|name| folder.join(name)) {
        if let Some(error) = file.is_file().then(|| builder.add(file)).flatten() {
            screen.note(&format!("warning: {error}"));
        }
    }
    builder
        .build()
        .ok()
        .filter(|matcher| !matcher.is_empty())
        .map(Rc::new)
}
