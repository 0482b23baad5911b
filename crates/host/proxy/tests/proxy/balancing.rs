//! The choice of instances, and retries.

use std::collections::BTreeSet;

use ring_proxy::Limits;

use crate::support::{GET, Instance, Lab, OK, POST, SHORT, reserve, root};

#[tokio::test]
async fn all_instances_except_a_busy_one_get_requests() {
    for (count, requests) in [(3, 4), (10, 300)] {
        let (lab, busy) = (Lab::start(Limits::default(), 3, None), Instance::new());
        lab.serve(root(), &[busy.address]);
        let _held = (lab.send(GET).await, busy.answer("").await);
        let all: Vec<_> = (0..count).map(|index| Instance::new().named(&index.to_string())).chain([busy.address]).collect();
        lab.serve(root(), &all);
        let mut seen = BTreeSet::new();
        for _ in 0..requests {
            seen.insert(lab.get("a.test", "/").await.body);
        }
        assert_eq!(seen.len(), count);
    }
}

#[tokio::test]
async fn a_removed_instance_only_finishes_its_requests() {
    let (lab, old) = Lab::simple();
    let (mut first, (mut busy, _)) = (lab.send(GET).await, old.answer("").await);
    let (mut second, (mut idle, _)) = (lab.send(GET).await, old.answer(OK).await);
    second.read().await;
    lab.serve(root(), &[Instance::new().named("new")]);
    second.send(GET).await;
    assert_eq!([second.read().await.body, idle.rest().await], ["new /", ""]);
    busy.send(OK).await;
    assert_eq!([first.read().await.body, busy.rest().await], ["ok", ""]);
}

#[tokio::test]
async fn only_a_safe_request_is_sent_again() {
    for (request, status) in
        [(GET, "200"), (POST, "502"), (&POST.replace("POST", "PUT"), "502"), (&GET.replace("GET", "POST"), "502")]
    {
        let (lab, failing) = Lab::simple();
        let (mut client, wire) = (lab.send(request).await, failing.answer("").await);
        lab.serve(root(), &[failing.address, Instance::new().named("other"), Instance::new().named("third")]);
        drop(wire);
        assert_eq!(client.read().await.word(), status);
    }
}

#[tokio::test]
async fn a_request_that_breaks_instances_is_sent_three_times() {
    let (lab, instance) = Lab::simple();
    let mut client = lab.send(GET).await;
    for _ in 0..3 {
        instance.answer("").await;
    }
    assert_eq!(client.read().await.word(), "502");
}

#[tokio::test]
async fn a_request_that_may_have_ended_the_other_instances_spares_the_last_one() {
    let (lab, failing) = Lab::simple();
    let (mut client, wire) = (lab.send(GET).await, failing.answer("").await);
    lab.serve(root(), &[failing.address, Instance::new().named("last")]);
    drop((wire, failing));
    assert_eq!(client.read().await.word(), "502");
    assert_eq!(lab.send(GET).await.read().await.word(), "200");
}

#[tokio::test]
async fn a_request_waits_for_an_instance() {
    let closed = reserve([127, 0, 0, 1]);
    for (mut addresses, status) in [(vec![closed.local_addr().unwrap()], "502"), (vec![], "503")] {
        let (lab, _instance) = Lab::with(Limits { backend_wait: SHORT / 4, ..Limits::default() });
        lab.serve(root(), &addresses);
        assert_eq!(lab.get("a.test", "/").await.word(), status);
        assert_eq!(lab.proxy.status().routes[0].errors, 1);

        let (lab, instance) = Lab::simple();
        lab.serve(root(), &addresses);
        let _client = lab.send(POST).await;
        lab.active(1).await;
        addresses.push(instance.address);
        lab.serve(root(), &addresses);
        assert_eq!(instance.accept().await.read().await.body, "hi");
    }
}

#[tokio::test]
async fn requests_leave_an_unreachable_block() {
    let (lab, near) = Lab::simple();
    let far = Instance::on(reserve([127, 0, 0, 2]));
    lab.serve(root(), &[far.address]);
    lab.proxy.set_unreachable(vec!["127.0.0.2/32".parse().unwrap()]);
    let (mut get, mut post) = (lab.send(GET).await, lab.send(POST).await);
    let _held = (far.answer("").await, far.answer("").await);
    lab.serve(root(), &[far.address, near.named("near")]);
    assert_eq!([get.read().await.word(), post.read().await.word()], ["200", "502"]);
    for _ in 0..4 {
        assert_eq!(lab.send(POST).await.read().await.body, "near /");
    }
}

#[tokio::test]
async fn a_post_avoids_a_connection_that_the_instance_may_be_closing() {
    let (lab, instance) = Lab::with(Limits { idle_timeout: SHORT, ..Limits::default() });
    let (mut idle, (mut old, _)) = (lab.send(GET).await, instance.answer(OK).await);
    idle.rest().await;
    let _client = lab.send(POST).await;
    assert_eq!([instance.accept().await.read().await.body, old.rest().await], ["hi", ""]);
}

#[tokio::test]
async fn concurrent_clients_get_their_own_responses_while_instances_change() {
    let lab = Lab::start(Limits::default(), 2, None);
    let all = [(); 3].map(|()| Instance::new().named("a"));
    lab.serve(root(), &all);
    let mut clients = Vec::new();
    for _ in 0..32 {
        clients.push(lab.send("").await);
    }
    for round in 0..40 {
        for (index, client) in clients.iter_mut().enumerate() {
            client.send([GET, POST].concat().replace("/ ", &format!("/{round}/{index} "))).await;
        }
        lab.serve(root(), &[all[round % 3], all[(round + 1) % 3]]);
        for (index, client) in clients.iter_mut().enumerate() {
            assert_eq!([client.read().await.body, client.read().await.body], [format!("a /{round}/{index}").as_str(); 2]);
        }
    }
}
