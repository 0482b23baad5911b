//! Tests the protocol of the guest and the exit of the VMM, with the real VMM and a minimal guest.
//!
//! The tests need `/dev/kvm`, a C compiler and Cloud Hypervisor. `RING_TEST_CLOUD_HYPERVISOR` contains its path. The default is
//! `cloud-hypervisor` in `PATH`.
#![cfg(target_arch = "x86_64")]

pub(crate) mod vmm;

use std::os::unix::net::{UnixListener, UnixStream};
use std::time::Instant;

use ring_guest::{ToGuest, ToHost, VERSION, Welcome, WorkloadExit, WorkloadSpec, WorkloadState, read_frame, write_frame};
use vmm::{DEADLINE, Vmm};

struct Host {
    stream: UnixStream,
}

impl Host {
    /// Accepts the connection of the guest, and returns its state.
    fn accept(listener: &UnixListener) -> (Self, WorkloadState) {
        let begun = Instant::now();
        listener.set_nonblocking(true).unwrap();
        let stream = loop {
            match listener.accept() {
                Ok((stream, _)) => break stream,
                Err(_) => assert!(begun.elapsed() < DEADLINE, "the guest does not connect"),
            }
            std::thread::sleep(std::time::Duration::from_millis(2));
        };
        stream.set_nonblocking(false).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let mut host = Self { stream };
        match host.receive() {
            ToHost::Hello(hello) => {
                assert_eq!(hello.version, VERSION);
                host.send(&ToGuest::Welcome(Welcome { version: VERSION, offset: 0 }));
                (host, hello.state)
            }
            other => panic!("unexpected first message: {other:?}"),
        }
    }

    fn send(&mut self, message: &ToGuest) {
        write_frame(&mut self.stream, message).unwrap();
    }

    fn receive(&mut self) -> ToHost {
        read_frame(&mut self.stream).unwrap().expect("the guest closed the connection")
    }

    fn wait_exit(&mut self) -> i32 {
        assert!(matches!(self.receive(), ToHost::Started { pid: 7, .. }));
        match self.receive() {
            ToHost::Ended(WorkloadExit::Exited { code, .. }) => code,
            other => panic!("expected the exit of the workload, received {other:?}"),
        }
    }
}

fn start() -> ToGuest {
    // Larger than a packet, and than the number of bytes that a guest receives without an acknowledgement.
    let env = (0..100).map(|number| (format!("NAME_{number}"), "x".repeat(1000))).collect();
    ToGuest::Start(Box::new(WorkloadSpec { argv: vec!["app".to_owned()], env, ..WorkloadSpec::default() }))
}

#[test]
fn the_exit_code_is_acknowledged_over_vsock_before_power_off() {
    for code in [0, 42] {
        let Some(mut vmm) = Vmm::boot(&format!("exit={code}")) else { return };
        let (mut host, state) = Host::accept(&vmm.listener);
        assert_eq!(state, WorkloadState::Waiting);
        host.send(&start());
        assert_eq!(host.wait_exit(), code);
        assert!(vmm.runs(), "the guest powered off before its exit was acknowledged");
        host.send(&ToGuest::ExitAck);
        vmm.gone();
        assert!(vmm.console().contains("tiny guest: off"));
        println!("time from the start of the VMM to its exit: {:?}", vmm.since.elapsed());
    }
}

#[test]
fn an_unacknowledged_exit_is_sent_again() {
    let Some(mut vmm) = Vmm::boot("exit=3") else { return };
    let (mut host, _) = Host::accept(&vmm.listener);
    host.send(&start());
    assert_eq!(host.wait_exit(), 3);
    drop(host);
    let (mut host, state) = Host::accept(&vmm.listener);
    assert_eq!(state, WorkloadState::Ended);
    assert_eq!(host.wait_exit(), 3);
    host.send(&ToGuest::ExitAck);
    vmm.gone();
}

#[test]
fn an_abrupt_power_off_sends_no_exit_status() {
    let Some(mut vmm) = Vmm::boot("mute") else { return };
    vmm.gone();
    vmm.listener.set_nonblocking(true).unwrap();
    assert!(vmm.listener.accept().is_err(), "the guest connected");
    assert!(vmm.console().contains("tiny guest: up"));
}
