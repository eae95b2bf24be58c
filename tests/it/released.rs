//! The two promises of docs/compatibility.md: what follows the manual of the last release keeps
//! working, and what was stored with any release opens. The fixtures in `tests/released` are the
//! releases'. Never change one to make a test pass.

mod cluster;
mod library;
mod programs;
mod stored;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use e2e::TempDir;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/released");

/// The folder of the last release, among the fixtures.
const LAST: &str = "47282365";

fn fixture(name: &str) -> String {
    fs::read_to_string(Path::new(FIXTURES).join(name)).unwrap()
}

/// A copy of the fixtures that only this user can read, as secrets are kept. Git stores no such
/// mode.
fn installed() -> TempDir {
    let folder = TempDir::new();
    for entry in fs::read_dir(FIXTURES).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_file() {
            let name = entry.file_name().into_string().unwrap();
            let path = folder.write(&name, fixture(&name));
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        }
    }
    folder
}
