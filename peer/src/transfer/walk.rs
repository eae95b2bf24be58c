//! Builds the list of files and folders that `peer send` offers, by walking the paths on its
//! command line.
//!
//! `--exclude` and `--gitignore` leave items out, and a note sums up which. A path that is named
//! there and cannot be sent is an error. An item inside a folder that cannot be sent is skipped and
//! reported.

use std::fs::{self, File, FileType};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, ensure};
use easypeers::{MAX_MESSAGE, check_file_name};
use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::ignored::Rules;
use super::list::{Details, Entry, List, Stamp};
use super::paths::quoted;
use super::screen::Screen;

/// The most files and folders in one offer. With more, their details would not fit into one
/// message.
const MAX_OFFER_ENTRIES: usize = 250_000;

/// How many of the files and folders that a flag excludes are shown by name.
const MAX_SKIPPED_NAMES_SHOWN: usize = 5;

/// The options `--exclude` and `--gitignore`.
#[derive(Debug, Clone)]
pub(crate) struct Filter {
    globs: Arc<[Glob]>,
    follows_git: bool,
}

#[derive(Debug)]
struct Glob {
    text: String,
    matcher: Gitignore,
    has_matched: AtomicBool,
}

impl Filter {
    pub(crate) fn new(globs: &[String], follows_git: bool) -> Result<Self, String> {
        let globs = globs.iter().map(|text| {
            // Each pattern has its own matcher, where a comment or a negation would be useless. So
            // a leading `#` or `!` is taken literally.
            let line = match text.strip_prefix("./") {
                Some(path) => format!("/{path}"),
                None if text.starts_with(['#', '!']) => format!("\\{text}"),
                None => text.clone(),
            };
            let mut builder = GitignoreBuilder::new(".");
            let matcher = builder
                .add_line(None, &line)
                .and_then(|builder| builder.build());
            Ok(Glob {
                text: text.clone(),
                matcher: matcher.map_err(|error| format!("--exclude: {error}"))?,
                has_matched: false.into(),
            })
        });
        let globs = globs.collect::<Result<_, String>>()?;
        Ok(Self { globs, follows_git })
    }

    /// Whether a pattern matches one of `paths`, which are spellings of one item: relative to the
    /// folder that is sent, as it is offered, and as it was typed. Every matching pattern is marked
    /// as used.
    fn excludes(&self, paths: &[&Path], is_folder: bool) -> bool {
        let matches = |glob: &&Glob| {
            paths
                .iter()
                .any(|path| glob.matcher.matched(path, is_folder).is_ignore())
        };
        let matching = self.globs.iter().filter(matches);
        matching
            .inspect(|glob| glob.has_matched.store(true, Ordering::Relaxed))
            .count()
            > 0
    }
}

/// What `--exclude` or `--gitignore` has left out, for the summary.
#[derive(Default)]
struct LeftOut {
    files: usize,
    /// The content of these folders is not counted.
    folders: usize,
    /// The names of the first few items.
    first: Vec<String>,
}

impl LeftOut {
    fn add(&mut self, name: &Path, is_folder: bool) {
        *(if is_folder {
            &mut self.folders
        } else {
            &mut self.files
        }) += 1;
        if self.first.len() < MAX_SKIPPED_NAMES_SHOWN {
            self.first.push(format!(
                "{}{}",
                name.display(),
                if is_folder { "/" } else { "" }
            ));
        }
    }

    /// Such as `2 files and 1 folder: a, b, c/`.
    fn words(&self) -> Option<String> {
        let counts = [(self.files, "file"), (self.folders, "folder")]
            .into_iter()
            .filter(|count| count.0 > 0);
        let counts =
            Vec::from_iter(counts.map(|(count, noun)| {
                format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
            }));
        let more = if self.files + self.folders > MAX_SKIPPED_NAMES_SHOWN {
            " and more"
        } else {
            ""
        };
        (!counts.is_empty())
            .then(|| format!("{}: {}{more}", counts.join(" and "), self.first.join(", ")))
    }
}

/// An entry of a folder that has yet to be visited.
struct Item {
    /// Relative to the folder that the user has named.
    below: PathBuf,
    kind: FileType,
    /// The ignore rules of the folder that contains this entry. `None` without `--gitignore`.
    rules: Option<Rules>,
}

struct Walk<'a> {
    /// What `--exclude` has left out.
    excluded: LeftOut,
    /// What `--gitignore` has left out.
    ignored: LeftOut,
    list: List,
    details: Details,
    filter: &'a Filter,
    screen: &'a Screen,
}

/// Lists everything at and below `paths`. A symbolic link that is itself one of `paths` is
/// followed. Links inside a folder could lead anywhere, so they are skipped, as are pipes and
/// devices.
pub(super) fn list(
    paths: &[PathBuf],
    filter: &Filter,
    screen: &Screen,
) -> anyhow::Result<(List, Details)> {
    let (list, details, excluded, ignored) = Default::default();
    let mut walk = Walk {
        excluded,
        ignored,
        list,
        details,
        filter,
        screen,
    };
    for path in paths {
        walk.add_named(path, paths.len() == 1)
            .with_context(|| format!("cannot send {}", quoted(path)))?;
    }
    let Walk {
        list,
        details,
        excluded,
        ignored,
        ..
    } = walk;
    for glob in filter
        .globs
        .iter()
        .filter(|glob| !glob.has_matched.load(Ordering::Relaxed))
    {
        screen.note(&format!(
            "warning: --exclude {:?} matches nothing",
            glob.text
        ));
    }
    let mut flags = Vec::new();
    for (flag, left_out) in [("--exclude", excluded), ("--gitignore", ignored)] {
        if let Some(words) = left_out.words() {
            screen.note(&format!("{flag} leaves out {words}"));
            flags.push(flag);
        }
    }
    ensure!(
        !list.files.is_empty() || flags.is_empty(),
        "no file is left to send. Change or remove {}",
        flags.join(" or ")
    );
    list.check()?;
    let fits = serde_json::to_vec(&list)?.len() < MAX_MESSAGE - 1024;
    ensure!(
        fits,
        "the names of these files take more than 16 MiB. Send an archive of them: tar c FOLDER | peer send -"
    );
    Ok((list, details))
}

impl Walk<'_> {
    /// Adds a path from the command line, with everything below it. `is_alone` says that it is the
    /// only path.
    fn add_named(&mut self, path: &Path, is_alone: bool) -> anyhow::Result<()> {
        let kind = fs::metadata(path)?.file_type();
        ensure!(
            kind.is_file() || kind.is_dir(),
            "it is neither a file nor a folder. To send what a pipe gives, run peer send - <PIPE"
        );
        // `.` and `..` have no name of their own.
        let root = match path.file_name() {
            Some(_) => path.to_owned(),
            None => path.canonicalize()?,
        };
        let top = PathBuf::from(root.file_name().context("it has no name")?);
        // `--exclude` also applies to paths on the command line, because the shell may have
        // expanded them from `*`. It does not apply to a folder that is the only path, or to `.`
        // and `..`.
        let is_meant = kind.is_dir() && (is_alone || path.file_name().is_none());
        if !is_meant && self.filter.excludes(&[&top, path], kind.is_dir()) {
            self.excluded.add(&top, kind.is_dir());
            return Ok(());
        }
        self.add(&root, &top, kind.is_dir())?;
        if kind.is_dir() {
            self.add_inside(&root, &top)?;
        }
        Ok(())
    }

    /// Adds everything below the folder `root`, which is offered under the name `top`.
    fn add_inside(&mut self, root: &Path, top: &Path) -> anyhow::Result<()> {
        let (real, screen) = (root.canonicalize()?, self.screen);
        let rules = self.filter.follows_git.then(|| Rules::of(&real, screen));
        let mut waiting = items(root, Path::new(""), rules.as_ref())?;
        while let Some(Item { below, kind, rules }) = waiting.pop() {
            let (path, name, is_folder) = (root.join(&below), top.join(&below), kind.is_dir());
            if rules
                .as_ref()
                .is_some_and(|rules| rules.ignore(&real.join(&below), is_folder))
            {
                self.ignored.add(&name, is_folder);
            } else if self.filter.excludes(&[&below, &name, &path], is_folder) {
                self.excluded.add(&name, is_folder);
            } else if kind.is_symlink() {
                screen.skipped(&name.to_string_lossy(), "it is a symbolic link");
            } else if !kind.is_file() && !is_folder {
                screen.skipped(&name.to_string_lossy(), "it is neither a file nor a folder");
            } else {
                ensure!(
                    self.list.files.len() + self.list.folders.len() < MAX_OFFER_ENTRIES,
                    "an offer has at most 250,000 files and folders. Send an archive of them: tar c FOLDER | peer send -"
                );
                let added = self.add(&path, &name, is_folder).and_then(|()| {
                    if is_folder {
                        let rules = rules.map(|rules| rules.enter(&real.join(&below), screen));
                        waiting.extend(items(&path, &below, rules.as_ref())?);
                    }
                    Ok(())
                });
                if let Err(error) = added {
                    self.omit(&name, &error.to_string());
                }
            }
        }
        Ok(())
    }

    /// Adds one file or folder under the offered `name`. Fails if it cannot be read, or if the name
    /// is not allowed.
    fn add(&mut self, path: &Path, name: &Path, is_folder: bool) -> anyhow::Result<()> {
        let name = name.to_str().context("its name is not Unicode")?;
        let name = name.replace(std::path::MAIN_SEPARATOR, "/");
        check_file_name(&name)?;
        if is_folder {
            fs::read_dir(path)?;
            self.details.folders.push(Stamp::of(&fs::metadata(path)?));
            self.list.folders.push(name);
        } else {
            let (found, path) = (File::open(path)?.metadata()?, path.to_owned());
            let stamp = Stamp::of(&found);
            self.details.files.push(stamp);
            self.list.files.push(Entry {
                name,
                size: found.len(),
                path,
                stamp: Some(stamp),
            });
        }
        Ok(())
    }

    /// Reports an item that cannot be sent, and counts it, so that the command fails at the end.
    fn omit(&mut self, name: &Path, reason: &str) {
        self.details.omitted += 1;
        self.screen.skipped(&name.to_string_lossy(), reason);
    }
}

/// The entries of a folder in reverse order of their names, so that a stack yields them in order.
fn items(folder: &Path, below: &Path, rules: Option<&Rules>) -> io::Result<Vec<Item>> {
    let items = fs::read_dir(folder)?.map(|entry| {
        let entry = entry?;
        Ok(Item {
            below: below.join(entry.file_name()),
            kind: entry.file_type()?,
            rules: rules.cloned(),
        })
    });
    let mut items = items.collect::<io::Result<Vec<_>>>()?;
    items.sort_by(|one, other| other.below.file_name().cmp(&one.below.file_name()));
    Ok(items)
}
