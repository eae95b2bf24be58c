//! Parses the file of `--nearby-networks`, which names *groups* of address ranges that count as one
//! network when `--nearby` introduces peers to each other.
//!
//! Each line has a name and its ranges, as in `library 192.0.2.0/24 2001:db8::/48`.
//!
//! That is the only form. A line with further columns is refused, because a guess at their meaning
//! would put clients into the wrong networks unnoticed. Lines with the same name add up. Where
//! ranges of two groups overlap, the smaller range wins, as in a routing table.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::net::IpAddr;
use std::path::Path;

use easypeers_cli::file::{self, Text};
use ipnet::{IpNet, IpSubnets, Ipv4Subnets, Ipv6Subnets};

use super::Network;
use crate::settings::networks;

const EXAMPLE: &str = "write a name and its ranges, as in: library 192.0.2.0/24 2001:db8::/48";

/// The most characters of a word that an error quotes.
const MAX_QUOTED_CHARS: usize = 100;

/// The named groups of address ranges.
#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The group of each range, and the line that names it.
    ranges: HashMap<IpNet, (Network, usize)>,
    /// The prefix lengths that occur in `ranges`.
    lengths: BTreeSet<u8>,
}

impl Groups {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        Self::parse(&file::read_list(path)?)
    }

    fn parse(text: &Text) -> io::Result<Self> {
        let mut groups = Self::default();
        for line in text.entries() {
            let line = line?;
            let added =
                entry(line.text).and_then(|(name, ranges)| groups.add(&name, ranges, line.number));
            added.map_err(|reason| line.error(&reason))?;
        }
        Ok(groups)
    }

    fn add(&mut self, name: &str, ranges: Vec<IpNet>, line: usize) -> Result<(), String> {
        let group = Network::named("group ", name.to_lowercase().as_bytes());
        for range in ranges {
            let (owner, earlier) = *self.ranges.entry(range).or_insert((group, line));
            if owner != group {
                return Err(format!(
                    "has {range}, which line {earlier} gives another name; remove one of them, or \
                     use the same name"
                ));
            }
            self.lengths.insert(range.prefix_len());
        }
        Ok(())
    }

    /// The group of the smallest range that contains the address.
    pub(super) fn of(&self, address: IpAddr) -> Option<Network> {
        self.lengths.iter().rev().find_map(|&length| {
            let range = IpNet::new(address, length).ok()?.trunc();
            self.ranges.get(&range).map(|&(group, _)| group)
        })
    }
}

/// Parses the name and the ranges on a line. Both are empty for a spreadsheet's empty row. The
/// error continues a sentence that begins like "line 3".
fn entry(line: &str) -> Result<(String, Vec<IpNet>), String> {
    let words = words(line);
    let start = words.iter().position(|word| resembles_address(word));
    let (name, written) = words.split_at(start.unwrap_or(words.len()));
    match (name, written) {
        ([], [_, ..]) => return Err(format!("does not begin with a name; {EXAMPLE}")),
        ([_, ..], []) => {
            return Err(format!(
                "has no address range; put # before a title or a note, or {EXAMPLE}"
            ));
        }
        _ if has_columns(line, name.len()) => {
            return Err(format!("has several columns before its ranges; {EXAMPLE}"));
        }
        _ => {}
    }
    let mut ranges = Vec::new();
    for word in written {
        let read = match resembles_address(word) {
            true => range(word),
            false => Err(not_a_range(word, ranges.last())),
        };
        let quoted = || word.chars().take(MAX_QUOTED_CHARS).collect::<String>();
        ranges.extend(read.map_err(|reason| format!("has {:?}, which {reason}", quoted()))?);
    }
    for pair in written.windows(2) {
        if let (Ok(first), Ok(last)) = (pair[0].parse::<IpAddr>(), pair[1].parse::<IpAddr>())
            && first.is_ipv4() == last.is_ipv4()
        {
            return Err(format!(
                "has {first} beside {last}, which may or may not be a range; write {first}-{last}, \
                 or {} {} for only these two",
                IpNet::from(first),
                IpNet::from(last)
            ));
        }
    }
    let name: Vec<_> = name.iter().map(|word| word.trim_end_matches(':')).collect();
    Ok((name.join(" "), ranges))
}

/// Whether the first `count` words of a line are in different columns of a table. A comma before a
/// space is only punctuation.
fn has_columns(line: &str, count: usize) -> bool {
    let line = line.replace(", ", " ");
    let mut columns = line
        .split([',', ';', '|', '\t'])
        .map(|column| words(column).len());
    columns
        .find(|length| *length > 0)
        .is_some_and(|length| length < count)
}

/// Why a word that is no address cannot follow the range `previous`.
fn not_a_range(word: &str, previous: Option<&IpNet>) -> String {
    let single = previous.filter(|range| range.prefix_len() == range.max_prefix_len());
    let length = word.trim_start_matches('/');
    match single.map(IpNet::addr) {
        Some(address) if length.is_empty() || length.parse::<u8>().is_ok() => {
            let length = if length.is_empty() { "LENGTH" } else { length };
            format!("stands apart from its address; write {address}/{length} without spaces")
        }
        _ => "is not an address range; write one name and its ranges on each line, FIRST-LAST \
              for a span of addresses, and # before a note"
            .to_owned(),
    }
}

/// The words of a line without its comment. `FIRST - LAST` is one word.
fn words(line: &str) -> Vec<String> {
    let is_separator = |c: char| c.is_whitespace() || ",;=|\"“”".contains(c);
    let mut words: Vec<String> = Vec::new();
    let mut parts = line.split(is_separator).filter(|part| !part.is_empty());
    while let Some(part) = parts.next() {
        // In "School #12 192.0.2.0/24", the number belongs to the name.
        let is_number = |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit());
        let is_comment = |rest| !is_number(rest) || resembles_address(rest);
        let follows_range = words.last().is_some_and(|last| resembles_address(last));
        if (part.strip_prefix('#')).is_some_and(|rest| follows_range || is_comment(rest)) {
            break;
        }
        let part = part.trim_matches('\'').replace('–', "-");
        match words.last_mut() {
            Some(last) if follows_range && part == "-" => {
                *last = format!("{last}-{}", parts.next().unwrap_or_default());
            }
            _ => words.push(part),
        }
    }
    words
}

/// Whether a word was meant as an address. A mistyped one must not pass for a part of the name.
fn resembles_address(word: &str) -> bool {
    let is_inner_dot = |bytes: &&[u8]| matches!(bytes, [b'0'..=b'9', b'.', b'0'..=b'9']);
    let dots = word.as_bytes().windows(3).filter(is_inner_dot).count();
    dots > 1 || (dots == 1 && word.contains(['/', '*'])) || word.matches(':').count() > 1
}

/// Reads an address, a network in CIDR notation, or `FIRST-LAST`.
fn range(word: &str) -> Result<Vec<IpNet>, String> {
    let Some((first, last)) = word.split_once('-') else {
        // This is the strict parser of `--deny-address`. Nothing is denied here.
        let network = networks::denied(word)?;
        return match network.addr() {
            IpAddr::V4(mask) if mask.octets()[0] == 255 => {
                Err("is a netmask; write its length instead, as in 192.0.2.0/24".to_owned())
            }
            _ => Ok(vec![network]),
        };
    };
    let subnets: IpSubnets = match (first.parse(), last.parse()) {
        (Ok(IpAddr::V4(first)), Ok(IpAddr::V4(last))) if first <= last => {
            Ipv4Subnets::new(first, last, 0).into()
        }
        (Ok(IpAddr::V6(first)), Ok(IpAddr::V6(last))) if first <= last => {
            Ipv6Subnets::new(first, last, 0).into()
        }
        _ => {
            let cure = "write its first and its last address, as in 192.0.2.10-192.0.2.20";
            return Err(format!("is not a range; {cure}"));
        }
    };
    Ok(subnets.collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> io::Result<Groups> {
        Groups::parse(&Text::new(text.as_bytes()))
    }

    fn group(groups: &Groups, address: &str) -> Option<Network> {
        groups.of(address.parse().unwrap())
    }

    #[test]
    fn a_group_is_read_however_it_is_written() {
        for text in [
            "High School 192.0.2.0/24 2001:db8::/48",
            "high school: 192.0.2.0/24, 2001:DB8::/48 # since May",
            "High School = 192.0.2.0/24 2001:db8::/48 #2 of 3",
            "High School\t192.0.2.0/24\r\nHIGH  SCHOOL\t2001:db8::/48\r\n",
            "\u{feff}# name;range\n;\n\"High School\";\"192.0.2.0/24; 2001:db8::/48\";",
            "High School,192.0.2.0/24,,\nHigh School,2001:db8::/48",
            "High School 192.0.2.0/32 192.0.2.255/32 2001:db8::1",
            "High School 192.0.2.0 - 192.0.2.255 2001:db8::-2001:db8::ffff",
            "High School ::ffff:192.0.2.0/120 2001:db8::1 #198.51.100.0/24",
        ] {
            let groups = parse(text).unwrap();
            let school = Some(Network::named("group ", b"high school"));
            for address in ["192.0.2.0", "192.0.2.255", "2001:db8::1"] {
                assert_eq!(group(&groups, address), school, "{address} in {text}");
            }
            for address in ["192.0.3.0", "198.51.100.1", "2001:db8:1::1"] {
                assert_eq!(group(&groups, address), None, "{address} in {text}");
            }
        }
    }

    #[test]
    fn the_smallest_range_wins_and_a_number_is_part_of_a_name() {
        let groups = parse("School #1 10.1.0.0/16\nSchool, #2 10.0.0.0/8").unwrap();
        let named = |name: &str| Some(Network::named("group ", name.as_bytes()));
        assert_eq!(group(&groups, "10.1.2.3"), named("school #1"));
        assert_eq!(group(&groups, "10.2.2.3"), named("school #2"));
    }

    #[test]
    fn a_mistake_gets_its_line_and_a_correction() {
        for (line, expected) in [
            ("b 192.0.2.7/24", "did you mean 192.0.2.0/24"),
            ("b 192.0.2.*", "did you mean 192.0.2.0/24"),
            ("b 192.0.2.1O 192.0.2.2", "\"192.0.2.1O\", which is not"),
            ("b 192.0.2.0 255.255.255.0", "is a netmask"),
            ("b 192.0.2.9-192.0.2.1", "is not a range"),
            ("b 192.0.2.1-9", "is not a range"),
            ("b 192.0.2.0/24 c 198.51.100.0/24", "\"c\", which is not"),
            ("b,192.0.2.0/24,checked in May", "# before a note"),
            ("b 192.0.2.0 / 24", "write 192.0.2.0/LENGTH"),
            ("b 192.0.2.0 /24", "write 192.0.2.0/24"),
            ("b 192.0.2.0/ 24", "is not an IP address"),
            ("b,192.0.2.0,24", "write 192.0.2.0/24"),
            ("b\t2001:db8::\t48", "write 2001:db8::/48"),
            ("b,24,192.0.2.0", "several columns"),
            ("7;b;192.0.2.0/24", "several columns"),
            ("b,192.0.2.0,192.0.2.255", "write 192.0.2.0-192.0.2.255"),
            ("b 2001:db8:: 2001:db8::ff", "write 2001:db8::-2001:db8::ff"),
            ("b 192.0.2.0 0.0.0.255", "may or may not be a range"),
            ("b 192.0.2.0 to 192.0.2.255", "FIRST-LAST"),
            ("b 192.0.2.0 0xffffff00", "is not an address range"),
            ("192.0.2.0/24 b", "does not begin with a name"),
            ("b 10.0.0.0/8", "which line 1 gives another name"),
            ("192.0.2.0/24", "does not begin with a name"),
            ("b", "has no address range"),
        ] {
            let error = parse(&format!("a 10.0.0.0/8\n{line}")).unwrap_err();
            let error = error.to_string();
            assert!(error.starts_with("line 2 "), "{error}");
            assert!(error.contains(expected), "{error}");
        }
        assert!(parse("only words").is_err() && parse("# none yet").is_ok());
    }

    proptest! {
        #[test]
        fn no_text_causes_a_panic(text in "[0-9af.:/*#, \n\"é–-]{0,40}") {
            let _ = parse(&text);
        }

        #[test]
        fn a_range_has_the_addresses_between_its_ends(one: u8, other: u8, last: u8) {
            let (low, high) = (one.min(other), one.max(other));
            let groups = parse(&format!("a 192.0.2.{low}-192.0.2.{high}")).unwrap();
            let is_inside = groups.of([192, 0, 2, last].into()).is_some();
            prop_assert_eq!(is_inside, (low..=high).contains(&last));
        }
    }
}
