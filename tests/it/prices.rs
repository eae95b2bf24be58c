//! docs/spec/peer-protocol.md has the price of every frame, and docs/internals/tuning.md has the
//! caps on what is under way. `UPDATE_DOCS=1` writes the tables anew.

use std::fs;
use std::path::Path;

use easypeers_core::budget::{ANY, CAPS, IN_ALL, PER_LINK, PRICES};

fn prices() -> String {
    let mut table =
        "| frame | points | spreads | what it causes |\n| --- | --- | --- | --- |\n".to_owned();
    for price in PRICES {
        let spreads = if price.spreads { "yes" } else { "" };
        table += &format!(
            "| {} | {} | {spreads} | {} |\n",
            price.name, price.points, price.effect
        );
    }
    table
}

fn caps() -> String {
    let mut table =
        "| what | from one neighbour | in all | more |\n| --- | --- | --- | --- |\n".to_owned();
    let number = |most: usize| match most {
        ANY => String::new(),
        most => grouped(most),
    };
    for cap in CAPS {
        let (per_link, in_all) = (number(cap.per_link), number(cap.in_all));
        table += &format!(
            "| {} | {per_link} | {in_all} | {} |\n",
            cap.what, cap.beyond
        );
    }
    table
}

fn grouped(number: usize) -> String {
    match number {
        1000.. => format!("{},{:03}", number / 1000, number % 1000),
        _ => number.to_string(),
    }
}

/// Compares the table that follows `mark` with `table`, and returns the text of the page.
fn check_table(page: &str, mark: &str, table: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(page);
    let mut text = fs::read_to_string(&path).unwrap();
    let start = text.find(mark).unwrap() + mark.len();
    let end = start + text[start..].find("\n\n").unwrap() + 1;
    if std::env::var_os("UPDATE_DOCS").is_some() {
        text.replace_range(start..end, table);
        fs::write(&path, &text).unwrap();
    } else {
        let same = text[start..end] == *table;
        assert!(same, "{page} is stale: run this test with UPDATE_DOCS=1");
    }
    text
}

#[test]
fn the_manual_has_the_caps_of_the_code() {
    check_table("docs/internals/tuning.md", "<!-- caps -->\n", &caps());
}

#[test]
fn the_protocol_has_the_prices_of_the_code() {
    let text = check_table("docs/spec/peer-protocol.md", "<!-- prices -->\n", &prices());
    for rate in [PER_LINK, IN_ALL] {
        let burst = format!("{} points", grouped(rate.burst as usize));
        assert!(text.contains(&burst), "{rate:?}");
        assert!(
            text.contains(&format!("{} a second", rate.per_second)),
            "{rate:?}"
        );
    }
}
