//! Compresses the files of the page.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

/// The files of the library that the tracker serves, by name.
const LIBRARY: [(&str, &str); 5] = [
    ("easypeers.wasm", "web/pkg/easypeers.wasm"),
    ("easypeers.js", "web/pkg/easypeers.js"),
    ("easypeers.mjs", "web/pkg/easypeers.mjs"),
    ("easypeers-media.mjs", "../peer/js/media.js"),
    ("easypeers.d.ts", "../peer/js/easypeers.d.ts"),
];

/// Writes a file twice: `NAME.br` and `NAME.gz`.
fn compress(path: &Path, name: &str, out: &Path, quality: u32) -> io::Result<()> {
    let bytes = fs::read(path)?;
    let file = |ending| File::create(out.join(format!("{name}.{ending}")));
    let window = 22;
    brotli::CompressorWriter::new(file("br")?, 1 << 16, quality, window).write_all(&bytes)?;
    let mut gzip = GzEncoder::new(file("gz")?, Compression::best());
    gzip.write_all(&bytes)?;
    gzip.finish().map(drop)
}

fn main() -> io::Result<()> {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    // Brotli's best quality is too slow for the edit-and-test loop.
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let quality = if is_release { 11 } else { 5 };
    for folder in ["web", "web/dist"] {
        println!("cargo::rerun-if-changed={folder}");
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if let (true, Some(name)) = (path.is_file(), path.file_name()) {
                compress(&path, &name.to_string_lossy(), &out, quality)?;
            }
        }
    }
    for (name, path) in LIBRARY {
        println!("cargo::rerun-if-changed={path}");
        compress(Path::new(path), name, &out, quality)?;
    }
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}
