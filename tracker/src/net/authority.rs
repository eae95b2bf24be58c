//! `--tls-self-signed`: the tracker's own certificate authority, for networks where public ones
//! issue no certificates.
//!
//! The file with the authority's certificate and key is created once, so a browser has to trust it
//! only once. The server's certificate is issued at every start and reload and once a day, for the names
//! and addresses that the host has then. It is not stored.
//!
//! The authority is valid for private names and addresses only (RFC 5280, section 4.2.1.10). A
//! stolen key is useless for other web sites.

use std::fs;
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;
use std::time::{Duration, SystemTime};

use easypeers_cli::platform::{disk, private_file, process};
use pem::{EncodeConfig, LineEnding, Pem};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use sha2::{Digest as _, Sha256};

use super::tls_error::TlsError;
use super::{certificate, pem_file};
use crate::clock::system_time;

const DAY: Duration = Duration::from_secs(86_400);

/// Longer than most devices are used.
const AUTHORITY_DAYS: u32 = 3650;

/// Browsers accept no longer validity for a server's certificate.
const SERVER_DAYS: u32 = 397;

/// Private and local networks, which the authority may sign for in addition to the host's name.
const NETWORKS: [(IpAddr, u8); 8] = [
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(172, 16, 0, 0)), 12),
    (IpAddr::V4(Ipv4Addr::new(192, 168, 0, 0)), 16),
    (IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    (IpAddr::V6(Ipv6Addr::LOCALHOST), 128),
    (IpAddr::V6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0)), 7),
    (IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
];

/// What people need to trust it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trust {
    /// The authority's certificate, PEM.
    pub pem: String,
    /// Its SHA-256, in hex pairs with colons, as browsers show it.
    pub fingerprint: String,
}

/// A certificate chain with its key, and the authority behind it.
pub(crate) struct Issued {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) trust: Trust,
}

/// Reads the authority from `path`, or makes it, and issues a certificate for this host.
pub(crate) fn issue(path: &Path) -> Result<Issued, TlsError> {
    issue_for(host_name().as_deref(), path)
}

fn issue_for(host: Option<&str>, path: &Path) -> Result<Issued, TlsError> {
    match fs::metadata(path) {
        // Earlier versions left an empty file when the disk was full.
        Ok(file) if file.is_file() && file.len() == 0 => make(host, path)?,
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => make(host, path)?,
        Err(error) => return Err(file_error(path, error)),
    }
    let certificate = pem_file::chain("--tls-self-signed", path)?.swap_remove(0);
    let key = pem_file::private_key("--tls-self-signed", path)?;
    let key = KeyPair::try_from(&key)?;
    let digest = Sha256::digest(&certificate);
    let pairs: Vec<_> = digest.iter().map(|byte| format!("{byte:02X}")).collect();
    let trust = Trust {
        pem: encode(&certificate),
        fingerprint: pairs.join(":"),
    };
    let server_key = KeyPair::generate()?;
    let issuer = Issuer::new(authority(host, &key)?, key);
    let expires = certificate::expires(&certificate);
    // The authority may be older than the host's name. One name that it does not vouch for makes the
    // whole certificate invalid.
    let mut names = vec!["localhost".to_owned()];
    names.extend(host.map(|host| format!("{host}.local")));
    names.extend(host.map(str::to_owned));
    let here = Ipv4Addr::LOCALHOST.into();
    let server = loop {
        let server = server(&names, expires)?.signed_by(&server_key, &issuer)?;
        match certificate::verify(server.der(), &here, &certificate, UnixTime::now()) {
            Ok(()) => break server,
            Err(_) if names.len() > 1 => names.truncate(names.len() - 1),
            Err(reason) => {
                return Err(TlsError::Refused {
                    path: path.to_owned(),
                    reason,
                });
            }
        }
    };
    if let Some(host) = host
        && !names.iter().any(|name| name == host)
    {
        tracing::warn!(
            "https://{host} does not work, because the authority in {path} was made when this host had \
             another name. Use https://{name}, or delete the file, restart the tracker, and install the new \
             authority on every device",
            path = path.display(),
            name = names[names.len() - 1],
        );
    }
    Ok(Issued {
        chain: vec![server.der().clone(), certificate],
        key: server_key.into(),
        trust,
    })
}

fn encode(certificate: &CertificateDer<'_>) -> String {
    let pem = Pem::new("CERTIFICATE", certificate.to_vec());
    pem::encode_config(&pem, EncodeConfig::new().set_line_ending(LineEnding::LF))
}

fn file_error(path: &Path, error: io::Error) -> TlsError {
    TlsError::Authority {
        path: path.to_owned(),
        error,
    }
}

/// Creates an authority in a file that only this user can read. The file appears under its name only when
/// it is complete.
fn make(host: Option<&str>, path: &Path) -> Result<(), TlsError> {
    let key = KeyPair::generate()?;
    let certificate = authority(host, &key)?.self_signed(&key)?;
    let text = certificate.pem() + &key.serialize_pem();
    let mut draft = path.as_os_str().to_owned();
    draft.push(".new");
    let written = private_file::options()
        .create(true)
        .truncate(true)
        .open(&draft)
        .and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            disk::sync(&file)
        })
        .and_then(|()| fs::rename(&draft, path));
    if let Err(error) = written {
        // If this fails as well, the next start overwrites the draft.
        let _ = fs::remove_file(&draft);
        return Err(file_error(path, error));
    }
    Ok(())
}

/// The name depends on the key, because the authorities of two trackers must not look the same in a
/// browser's list.
fn authority(host: Option<&str>, key: &KeyPair) -> Result<CertificateParams, TlsError> {
    let digest = Sha256::digest(key.public_key_raw());
    let mut params = params(AUTHORITY_DAYS)?;
    let name = format!("Easypeers tracker {}", hex::encode(&digest[..2]));
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let mut permitted: Vec<_> = NETWORKS
        .iter()
        .map(|&(network, bits)| {
            GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(network, bits))
        })
        .collect();
    let names = ["localhost", "local"].into_iter().chain(host);
    permitted.extend(names.map(|name| GeneralSubtree::DnsName(name.to_owned())));
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: permitted,
        excluded_subtrees: Vec::new(),
    });
    Ok(params)
}

/// For these names of this host, and for its addresses. It expires no later than its authority.
fn server(names: &[String], authority: Option<SystemTime>) -> Result<CertificateParams, TlsError> {
    let mut params = params(SERVER_DAYS)?;
    if let Some(authority) = authority {
        params.not_after = params.not_after.min(authority.into());
    }
    params
        .distinguished_name
        .push(DnType::CommonName, "Easypeers tracker");
    for name in names {
        let name = name.clone().try_into()?;
        params.subject_alt_names.push(SanType::DnsName(name));
    }
    let addresses = addresses().into_iter().map(SanType::IpAddress);
    params.subject_alt_names.extend(addresses);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn params(days: u32) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    // Clocks of other devices may be behind.
    let yesterday = system_time() - DAY;
    params.not_before = yesterday.into();
    params.not_after = (yesterday + DAY * days).into();
    Ok(params)
}

/// The host's name, if it can be used in a certificate.
fn host_name() -> Option<String> {
    let name = process::host_name()?.to_ascii_lowercase();
    let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
    (!name.is_empty() && name != "localhost" && name.chars().all(good)).then_some(name)
}

/// Loopback, and the private addresses that this host uses to reach others.
pub(crate) fn addresses() -> Vec<IpAddr> {
    let mut addresses = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    // This only looks up a route and sends nothing. The networks are for documentation (RFC 5737,
    // RFC 3849).
    for (from, to) in [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")] {
        let local = UdpSocket::bind(from).and_then(|socket| {
            socket.connect(to)?;
            socket.local_addr()
        });
        if let Ok(local) = local
            && NETWORKS
                .iter()
                .any(|&network| contains(network, local.ip()))
        {
            addresses.push(local.ip());
        }
    }
    addresses.dedup();
    addresses
}

fn contains((network, bits): (IpAddr, u8), address: IpAddr) -> bool {
    ipnet::IpNet::new(network, bits).is_ok_and(|network| network.contains(&address))
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::ServerName;

    use super::*;

    /// An authority outlives the host's name, and its file may have been left empty by a full disk.
    #[test]
    fn a_renamed_host_keeps_its_authority_and_gets_a_valid_chain() {
        let folder = std::env::temp_dir().join(format!("renamed-{}", std::process::id()));
        fs::create_dir(&folder).unwrap();
        let path = folder.join("lan.pem");
        fs::write(&path, "").unwrap();
        let first = issue_for(Some("old"), &path).unwrap();
        let renamed = issue_for(Some("new"), &path).unwrap();
        let strange = issue_for(Some("-.-"), &path).unwrap();
        let files = fs::read_dir(&folder).unwrap().count();
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(files, 1, "no draft is left");
        assert_eq!(first.trust, renamed.trust);
        for (issued, name, is_valid) in [
            (&first, "old", true),
            (&first, "old.local", true),
            (&renamed, "new.local", true),
            (&renamed, "localhost", true),
            (&renamed, "new", false),
            (&strange, "localhost", true),
        ] {
            let name = ServerName::try_from(name).unwrap();
            let [server, authority] = &issued.chain[..] else {
                panic!("{}", issued.chain.len());
            };
            let checked = certificate::verify(server, &name, authority, UnixTime::now());
            assert_eq!(checked.is_ok(), is_valid, "{name:?}: {checked:?}");
        }
    }
}
