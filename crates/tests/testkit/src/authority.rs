//! A certificate authority for tests, based on `openssl`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::command::{command, run};

const NEW_CERTIFICATE: &str = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 30";

/// A root certificate and its key.
#[derive(Debug)]
pub struct Authority {
    dir: PathBuf,
}

impl Authority {
    /// Creates the authority in a new directory below `parent`.
    pub fn new(parent: &Path) -> Result<Self> {
        let authority = Self { dir: parent.join("authority") };
        fs::create_dir(&authority.dir)?;
        authority.create("-subj /CN=test-root -keyout root.key -out root.pem")?;
        Ok(authority)
    }

    /// Returns the file with the root certificate.
    pub fn root(&self) -> PathBuf {
        self.dir.join("root.pem")
    }

    /// Issues a certificate for a DNS name or an address. Returns a file with the certificate and its new key.
    pub fn issue(&self, host: &str) -> Result<PathBuf> {
        let kind = if host.parse::<std::net::IpAddr>().is_ok() { "IP" } else { "DNS" };
        let certificate = self.create(&format!(
            "-subj /CN={host} -CA root.pem -CAkey root.key -keyout leaf.key -addext subjectAltName={kind}:{host} \
             -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=serverAuth"
        ))?;
        let file = self.dir.join(format!("{host}.pem"));
        fs::write(&file, format!("{certificate}\n{}", fs::read_to_string(self.dir.join("leaf.key"))?))?;
        Ok(file)
    }

    /// Returns the files of a self-signed certificate, with and without its key. OpenSSL marks it as an authority.
    pub fn self_signed(&self, host: &str) -> Result<(PathBuf, PathBuf)> {
        let certificate = self.create(&format!("-subj /CN={host} -keyout own.key -addext subjectAltName=DNS:{host}"))?;
        let (with_key, alone) = (self.dir.join("own.pem"), self.dir.join("own.crt"));
        fs::write(&with_key, format!("{certificate}\n{}", fs::read_to_string(self.dir.join("own.key"))?))?;
        fs::write(&alone, certificate)?;
        Ok((with_key, alone))
    }

    /// Returns a file with a certificate that expires at once, and its key.
    pub fn expired(&self, host: &str) -> Result<PathBuf> {
        let (file, certificate) = self.self_signed(host)?;
        let mut openssl = command("openssl", ["x509", "-days", "0", "-key", "own.key", "-in"]);
        openssl.arg(certificate).current_dir(&self.dir);
        fs::write(&file, format!("{}\n{}", run(openssl)?.ok()?, fs::read_to_string(self.dir.join("own.key"))?))?;
        Ok(file)
    }

    fn create(&self, arguments: &str) -> Result<String> {
        let mut openssl = command("openssl", NEW_CERTIFICATE.split(' ').chain(arguments.split(' ')));
        openssl.current_dir(&self.dir);
        run(openssl)?.ok()
    }
}
