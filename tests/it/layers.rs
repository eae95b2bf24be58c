//! The tracker's parts import each other as the picture in docs/internals/architecture.md says.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

fn sources(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => (entries.flat_map(|entry| sources(&entry.unwrap().path()))).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// The first names of the paths that start at the crate's root, in a file that is `depth` modules below it.
fn imports(code: &str, depth: usize) -> Vec<&str> {
    let root = "super::".repeat(depth);
    let lines = code.lines().filter(|line| !line.trim().starts_with("//"));
    let rests = lines.flat_map(|line| {
        let roots = ["crate::", root.as_str()];
        roots.map(|root| line.split(root).skip(1).collect::<Vec<_>>())
    });
    let names = rests.flatten().map(|rest| {
        assert!(!rest.starts_with('{'), "one part for each `use`: {rest}");
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
        &rest[..end.unwrap_or(rest.len())]
    });
    names.collect()
}

#[test]
fn imports_are_found_however_they_are_written() {
    let code =
        "use crate::a::B;\n// crate::b\nlet x = (crate::c::X, super::super::d::y(), super::e);";
    assert_eq!(imports(code, 2), ["a", "c", "d"]);
}

#[test]
fn each_part_of_the_tracker_imports_only_parts_below_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manual = fs::read_to_string(root.join("docs/internals/architecture.md")).unwrap();
    let (_, picture) = manual.split_once("### The parts\n\n```\n").unwrap();
    let rows = picture.lines().take_while(|line| *line != "```").zip(0..);
    let row_of: HashMap<&str, u32> = rows
        .flat_map(|(line, row)| line.split_whitespace().map(move |part| (part, row)))
        .collect();

    let source = root.join("tracker/src");
    let (mut seen, mut upwards) = (0, Vec::new());
    for file in sources(&source) {
        let name = file.strip_prefix(&source).unwrap().with_extension("");
        let part = name.iter().next().unwrap().to_str().unwrap();
        if part == "lib" {
            continue;
        }
        let row = row_of.get(part);
        let row =
            row.unwrap_or_else(|| panic!("docs/internals/architecture.md has no row for {part}"));
        let depth = name.iter().filter(|folder| *folder != "mod").count();
        for import in imports(&fs::read_to_string(&file).unwrap(), depth) {
            seen += 1;
            if import != part && row_of.get(import).is_some_and(|other| other <= row) {
                upwards.push(format!("{} imports {import}", name.display()));
            }
        }
    }
    assert!(seen > 200, "only {seen} imports were found");
    assert_eq!(upwards, [""; 0]);
}
