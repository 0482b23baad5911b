//! Runs tests in a separate network.

use std::process::Command;

use ring_guard::Need;
use rustix::thread::UnshareFlags;

#[expect(deprecated, reason = "the replacement is unsafe because of other flags")]
fn leave_the_network() -> std::io::Result<()> {
    Ok(rustix::thread::unshare(UnshareFlags::NEWNET)?)
}

/// Runs a test in a network namespace that has only a loopback interface.
pub(crate) fn apart<F: Future<Output = ()>>(test: impl FnOnce() -> F + Send + 'static) {
    if !ring_guard::has(&[Need::Taps, Need::Iptables]) {
        return;
    }
    let done = std::thread::spawn(move || {
        leave_the_network().unwrap();
        let up = Command::new("ip").args(["link", "set", "lo", "up"]).status();
        assert!(up.unwrap().success());
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test());
    });
    done.join().unwrap();
}

/// Counts the taps in the network of this thread. Their names start with `rv`.
pub(crate) fn taps() -> usize {
    let listed = Command::new("ip").args(["-o", "link", "show"]).output().unwrap();
    String::from_utf8_lossy(&listed.stdout).matches(": rv").count()
}
