//! Tests the start, output and exit of a workload, also with interrupted connections.

use crate::common;
use crate::common::{Guest, lasting, shell, start};
use ring_guest::{
    OUTPUT_BUFFER, Source, StartStep, ToGuest, ToHost, VERSION, Welcome, WorkloadExit, WorkloadSpec, WorkloadState, write_frame,
};

#[test]
fn the_exit_code_is_acknowledged_before_power_off() {
    for code in [0, 7, 42] {
        let Some(mut guest) = Guest::start(&[]) else { return };
        let mut host = guest.launch(shell(&format!("exit {code}")));
        assert_eq!(host.code(), code);
        // Neither an earlier message nor the end of the connection acknowledges the exit.
        host.send(&ToGuest::Measure);
        assert!(matches!(host.receive(), ToHost::Heartbeat(_)));
        assert!(guest.runs());
        host.send(&ToGuest::ExitAck);
        assert!(guest.gone().success());
    }
}

#[test]
fn an_exit_by_signal_is_reported() {
    for signal in [9, 15, 6] {
        let Some(guest) = Guest::start(&[]) else { return };
        let mut host = guest.launch(shell(&format!("kill -{signal} $$; sleep 60")));
        assert!(matches!(host.ended(), WorkloadExit::Signaled { signal: told, .. } if told == signal));
    }
}

#[test]
fn a_command_that_cannot_be_executed_is_reported_with_its_reason() {
    let (absent, other) = (StartStep::NotFound, StartStep::NotExecutable);
    for (program, step) in [("no-such-program", absent), ("/no/such/program", absent), ("/bin/no-program", other), ("/", other)] {
        let Some(guest) = Guest::start(&[]) else { return };
        let mut host = guest.launch(start(&[program]));
        let failed = host.failed();
        assert_eq!(failed.step, step, "{program}");
        assert!(failed.message.contains(&format!("cannot execute '{program}'")), "{}", failed.message);
    }
}

#[test]
fn a_machine_that_cannot_execute_a_program_is_no_fault_of_the_command() {
    // This user already has a process and may not create another one. With `&`, that process could still belong to root.
    let limited = "setpriv --reuid 1000 --clear-groups setsid --fork sleep 1000 && prlimit --nproc=0:0 --pid $$";
    let Some(guest) = Guest::start_after(limited, &[]) else { return };
    let mut host = guest.launch(WorkloadSpec { user: "ann".to_owned(), ..start(&["true"]) });
    let failed = host.failed();
    assert_eq!(failed.step, StartStep::Execute);
    assert!(failed.message.contains("cannot execute 'true'"), "{}", failed.message);
}

#[test]
fn every_name_of_a_variable_reaches_the_workload() {
    let Some(guest) = Guest::start(&[]) else { return };
    let env = vec![("discovery.type".to_owned(), "single-node".to_owned())];
    let mut host = guest.launch(WorkloadSpec { env, ..start(&["env"]) });
    assert_eq!(host.code(), 0);
    assert!(host.text(Source::Stdout).contains("discovery.type=single-node\n"));
}

#[test]
fn both_outputs_come_in_their_order() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("echo one; sleep 0.1; echo two >&2; sleep 0.1; printf three; sleep 0.1; printf four >&2"));
    assert_eq!(host.code(), 0);
    let told = [
        (Source::Stdout, b"one\n".to_vec()),
        (Source::Stderr, b"two\n".to_vec()),
        (Source::Stdout, b"three".to_vec()),
        (Source::Stderr, b"four".to_vec()),
    ];
    assert_eq!(host.output, told);
}

#[test]
fn a_host_that_acknowledges_nothing_makes_the_workload_wait_and_nothing_is_lost() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("seq 1 300000; seq 1 1000 >&2"));
    // The capacity of the buffer, less the bytes that both pipes can add.
    let full = (OUTPUT_BUFFER - 4 * ring_guest::MAX_CHUNK) as u64;
    while host.end < full {
        match host.receive() {
            ToHost::Output { source, offset, bytes } => host.keep(source, offset, bytes, false),
            ToHost::Started { .. } | ToHost::Heartbeat(_) => {}
            other => panic!("{other:?}"),
        }
    }
    // Three more heartbeats show that the guest sends no more output.
    for _ in 0..3 {
        host.send(&ToGuest::Measure);
        loop {
            match host.receive() {
                ToHost::Output { source, offset, bytes } => host.keep(source, offset, bytes, false),
                ToHost::Heartbeat(_) => break,
                other => panic!("{other:?}"),
            }
        }
    }
    assert!(host.end <= OUTPUT_BUFFER as u64, "the guest sent {} bytes without an acknowledgement", host.end);
    // The next connection continues at the offset of the host.
    let (given, kept) = (host.end, std::mem::take(&mut host.output));
    drop(host);
    let (mut host, hello) = guest.talk(given);
    assert_eq!(hello.state, WorkloadState::Started);
    host.output = kept;
    assert_eq!(host.code(), 0);
    let lines: Vec<String> = (1..=300_000).map(|number: u32| number.to_string()).collect();
    let expected = lines.join("\n") + "\n";
    assert!(host.text(Source::Stdout) == expected, "standard output differs from the written text");
    assert_eq!(host.text(Source::Stderr).lines().count(), 1000);
}

#[test]
fn unacknowledged_output_is_sent_again() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("echo one; echo two; echo three; sleep 60"));
    while host.end < 14 {
        if let ToHost::Output { source, offset, bytes } = host.receive() {
            host.keep(source, offset, bytes, false);
        }
    }
    host.send(&ToGuest::OutputAck { offset: 4 });
    drop(host);
    let (mut host, _) = guest.talk(4);
    host.printed("two\nthree\n");
    assert_eq!(host.text(Source::Stdout), "two\nthree\n");
}

#[test]
fn a_workload_runs_once_across_reconnections() {
    let Some(guest) = Guest::start(&[]) else { return };
    let (host, hello) = guest.call();
    assert_eq!(hello.state, WorkloadState::Waiting);
    drop(host);
    let mut host = guest.launch(shell("trap 'exit 3' TERM; echo ran; while :; do sleep 0.02; done"));
    let pid = host.started();
    host.send(&ToGuest::Start(Box::new(shell("echo ran another"))));
    host.printed("ran\n");
    let at = host.end;
    drop(host);
    let (mut host, again) = guest.talk(at);
    assert_eq!((again.state, &again.boot), (WorkloadState::Started, &hello.boot));
    assert_eq!(host.started(), pid);
    host.send(&ToGuest::Start(Box::new(shell("echo ran another"))));
    host.send(&ToGuest::Stop { signal: 15 });
    let end = host.ended();
    assert!(matches!(end, WorkloadExit::Exited { code: 3, .. }), "{end:?}");
    drop(host);
    let (mut host, last) = guest.talk(at);
    assert_eq!((last.state, &last.boot), (WorkloadState::Ended, &hello.boot));
    host.send(&ToGuest::Start(Box::new(shell("echo ran another"))));
    assert_eq!(host.started(), pid);
    assert_eq!(host.ended(), end, "the repeated exit status differs");
    assert!(host.text(Source::Stdout).is_empty(), "the workload ran again");
    host.send(&ToGuest::ExitAck);
    assert!(guest.gone().success());
}

#[test]
fn an_unacknowledged_exit_is_reported_after_reconnection() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("trap 'echo bye; exit 9' TERM; echo ready; while :; do sleep 0.02; done"));
    host.printed("ready");
    let at = host.end;
    host.send(&ToGuest::Stop { signal: 15 });
    drop(host);
    // Connections without a reply have no effect.
    for _ in 0..3 {
        drop(guest.call());
    }
    let (mut host, _) = guest.talk(at);
    assert_eq!(host.code(), 9);
    assert_eq!(host.text(Source::Stdout), "bye\n");
}

#[test]
fn signals_reach_the_workload_and_kill_ends_everything() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(lasting());
    host.printed("ready");
    host.send(&ToGuest::Stop { signal: 15 });
    assert_eq!(host.code(), 4);

    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("trap '' TERM; setsid sh -c 'sleep 1000' & echo ready; while :; do sleep 0.05; done"));
    host.printed("ready");
    host.send(&ToGuest::Stop { signal: 15 });
    host.send(&ToGuest::Kill);
    assert!(matches!(host.ended(), WorkloadExit::Signaled { signal: 9, .. }));
}

#[test]
fn a_signal_that_comes_with_the_start_is_not_lost() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("sleep 1000"));
    host.send(&ToGuest::Stop { signal: 9 });
    assert!(matches!(host.ended(), WorkloadExit::Signaled { signal: 9, .. }));
}

#[test]
fn leftover_processes_do_not_delay_the_exit() {
    let Some(guest) = Guest::start(&[]) else { return };
    // The remaining process keeps both outputs open and ignores signals.
    let mut host = guest.launch(shell("(trap '' TERM HUP; setsid sleep 1000) & echo done; exit 5"));
    assert_eq!(host.code(), 5);
    assert_eq!(host.text(Source::Stdout), "done\n");
}

#[test]
fn a_failed_start_is_reported_and_not_retried() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(start(&[]));
    let failed = host.failed();
    assert_eq!(failed.step, StartStep::Execute);
    assert!(failed.message.contains("no command"), "{}", failed.message);
    drop(host);
    let (mut host, hello) = guest.talk(0);
    assert_eq!(hello.state, WorkloadState::Failed);
    host.send(&ToGuest::Start(Box::new(shell("echo ran"))));
    assert_eq!(host.failed(), failed);
    host.send(&ToGuest::ExitAck);
    assert!(guest.gone().success());
}

#[test]
fn a_premature_acknowledgement_is_ignored() {
    let Some(guest) = Guest::start(&[]) else { return };
    let (mut host, _) = guest.talk(0);
    host.send(&ToGuest::ExitAck);
    host.send(&ToGuest::Kill);
    host.send(&ToGuest::Stop { signal: 15 });
    host.send(&ToGuest::Start(Box::new(lasting())));
    host.printed("ready");
    host.send(&ToGuest::ExitAck);
    host.send(&ToGuest::Stop { signal: 15 });
    assert_eq!(host.code(), 4);
}

#[test]
fn the_guest_reconnects_after_an_invalid_message() {
    use std::io::Write as _;
    let Some(guest) = Guest::start(&[]) else { return };
    let (mut host, _) = guest.call();
    write_frame(&mut host.stream, &ToGuest::Welcome(Welcome { version: VERSION + 1, offset: 0 })).unwrap();
    let (mut host, _) = guest.call();
    write_frame(&mut host.stream, &ToGuest::Kill).unwrap();
    let mut host = guest.launch(lasting());
    host.printed("ready");
    let at = host.end;
    host.stream.write_all(&[0xff; 64]).unwrap();
    let (mut host, _) = guest.talk(at);
    host.stream.write_all(&[3, 0, 0, 0, 99, 99, 99]).unwrap();
    let (mut host, hello) = guest.talk(at);
    assert_eq!(hello.state, WorkloadState::Started);
    host.send(&ToGuest::Stop { signal: 15 });
    assert_eq!(host.code(), 4);
}

#[test]
fn stats_describe_the_running_workload() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("echo ready; while :; do :; done"));
    host.printed("ready");
    let mut measure = || loop {
        host.send(&ToGuest::Measure);
        if let ToHost::Heartbeat(measured) = host.receive() {
            break measured;
        }
    };
    let first = measure();
    assert_eq!(first.threads, 1);
    assert!((1..64 << 20).contains(&first.memory) && first.memory < first.memory_total, "{first:?}");
    let begun = std::time::Instant::now();
    let mut last = first;
    while last.cpu < first.cpu + 200_000 {
        let next = measure();
        assert!(next.cpu >= last.cpu && next.uptime >= last.uptime, "a counter decreased: {next:?} follows {last:?}");
        assert!(begun.elapsed() < common::DEADLINE);
        last = next;
    }
}

#[test]
fn orphans_are_collected() {
    let Some(guest) = Guest::start(&[]) else { return };
    let mut host = guest.launch(shell("for i in $(seq 50); do (true & ) ; done; echo ready; while :; do sleep 0.05; done"));
    host.printed("ready");
    // The search itself can leave zombies for a moment, so the script repeats it until none remain.
    let script = "while grep -h -s '^State:.*zombie' /proc/[0-9]*/status | grep -q .; do :; done; echo none";
    assert_eq!(host.run(&["sh", "-c", script]), ("none\n".to_owned(), String::new(), 0));
}
