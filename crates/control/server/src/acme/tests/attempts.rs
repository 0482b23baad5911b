//! Tests of attempts with the real state machine. Each attempt has a new service, like that of a new leader.

use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use hmac::{Hmac, KeyInit, Mac};
use ring_ca::certificates::{check_pem, served_pem};
use ring_ca::pki::SecretKey;
use ring_state::{ApplyDeployment, Bootstrap, Certificate, Command, Entry, IngressCommand, Reply, State, TlsHost};
use ring_types::ingress::{IngressSettings, RouteDefinition};
use ring_types::{
    ClusterId, DeploymentId, Kind, Name, RequestId, Revision, RuntimeKind, SecretId, Span, Specification, Timestamp, UserId,
};
use uuid::Uuid;

use super::mock::{Authority, MockClient, decode};
use crate::acme::attempt::{Attempt, create_account, row_of};
use crate::acme::cluster::Cluster;
use crate::acme::failure::Failure;
use crate::acme::schedule::{Outcome, Pace, Step};
use crate::acme::service::Service;

pub(super) const HOST: &str = "a.test";
pub(super) const NOW: Timestamp = Timestamp(1_800_000_000_000);

pub(super) struct World {
    state: Mutex<State>,
    pub(super) now: Mutex<Timestamp>,
    pub(super) dns_port: Mutex<u16>,
    pub(super) secret: SecretKey,
    authority: Arc<Mutex<Authority>>,
}

#[async_trait]
impl Cluster for World {
    fn state(&self) -> State {
        self.state.lock().unwrap().clone()
    }

    fn now(&self) -> Timestamp {
        *self.now.lock().unwrap()
    }

    async fn commit(&self, command: IngressCommand) -> Result<(), Failure> {
        self.apply(Command::Ingress(command));
        Ok(())
    }
}

impl World {
    pub(super) async fn start() -> Arc<Self> {
        let (state, now, dns_port) = (Mutex::default(), Mutex::new(NOW), Mutex::default());
        let world = Arc::new(Self { state, now, dns_port, secret: SecretKey::generate(), authority: Arc::default() });
        world.apply(Command::Bootstrap(Bootstrap {
            cluster: ClusterId(Uuid::from_u128(1)),
            ca_certificate: String::new(),
            ca_key_sealed: Vec::new(),
            data_key_sealed: Vec::new(),
            member_name: Name::new("c1").unwrap(),
            address: String::new(),
            api_address: String::new(),
            admin: UserId(Uuid::from_u128(2)),
            admin_password_hash: String::new(),
        }));
        world.configure(|settings| {
            settings.acme_directory = Some("https://one.invalid/directory".to_owned());
            settings.skip_dns_check = true;
        });
        world.publish("shop");
        create_account(&*world, &world.service()).await.unwrap();
        assert_eq!(world.run(Step::Create).await, Outcome::Done);
        world
    }

    pub(super) fn apply(&self, command: Command) {
        let mut state = self.state.lock().unwrap();
        let index = Revision(state.revision().0 + 1);
        let reply = state.apply(index, &Entry { at: self.now(), request: RequestId::NONE, command }).reply;
        assert!(!matches!(reply, Reply::Refused(_) | Reply::Planned { skipped: 1.. }), "{reply:?}");
    }

    pub(super) fn deploy(&self, spec: Specification) {
        let id = DeploymentId(Uuid::from_u128(self.state().revision().0.into()));
        let deployments = vec![ApplyDeployment::new(id, Arc::new(spec))];
        self.apply(Command::apply_deployments(deployments));
    }

    pub(super) fn publish(&self, namespace: &str) {
        let (namespace, name) = (Name::new(namespace).unwrap(), Name::new("web").unwrap());
        let routes = vec![RouteDefinition { host: HOST.to_owned(), port: 80, ..RouteDefinition::default() }];
        self.deploy(Specification { routes, ..Specification::new(namespace, name, Kind::Worker, RuntimeKind::Process, "") });
    }

    fn configure(&self, change: impl FnOnce(&mut IngressSettings)) {
        let mut settings = self.state().ingress_settings();
        change(&mut settings);
        self.apply(Command::Ingress(IngressCommand::Configure(settings)));
    }

    fn service(&self) -> Service {
        let http = Arc::new(MockClient(self.authority.clone()));
        let mut service = Service::new(self.state().ingress_settings(), self.secret.clone(), Some(http));
        service.dns_port = *self.dns_port.lock().unwrap();
        service
    }

    pub(super) fn authority(&self) -> MutexGuard<'_, Authority> {
        self.authority.lock().unwrap()
    }

    pub(super) fn row(&self) -> Certificate {
        row_of(&self.state(), HOST, Timestamp(1))
    }

    pub(super) async fn run(self: &Arc<Self>, step: Step) -> Outcome {
        self.run_at(step, Pace::default()).await
    }

    pub(super) async fn run_after_grace(self: &Arc<Self>) -> Outcome {
        self.run_at(Step::Order, Pace::default().after(Outcome::Retry, NOW)).await
    }

    async fn run_at(self: &Arc<Self>, step: Step, pace: Pace) -> Outcome {
        let attempt = Attempt { cluster: self.clone(), service: Arc::new(self.service()), row: self.row(), pace };
        Box::pin(attempt.run(step)).await
    }

    pub(super) fn served(&self) -> String {
        let host = TlsHost { host: HOST.to_owned(), namespace: Name::new("shop").unwrap(), secret: None };
        let pem = served_pem(&self.secret, &self.state(), &host).unwrap().unwrap_or_else(|| panic!("{:?}", self.row().failure));
        check_pem(&pem, HOST).unwrap();
        pem
    }
}

#[tokio::test]
async fn new_leaders_continue_one_order() {
    let world = World::start().await;
    let mut versions = Vec::new();
    for path in ["/challenge", "/finalize", "/certificate"] {
        world.authority().broken = Some((path, 500, "serverInternal"));
        assert_eq!(world.run(Step::Order).await, Outcome::Retry);
        assert!(world.row().order.is_some());
        versions.push(world.row().version);
    }
    assert_eq!(versions[0], versions[2], "the same error is stored once");
    world.authority().broken = None;
    assert_eq!(world.run(Step::Order).await, Outcome::Done);
    world.served();
    assert_eq!((world.authority().orders.len(), world.row().order, world.row().failure), (1, None, None));
}

#[tokio::test]
async fn renewal_information_sets_the_time_and_the_replaced_certificate() {
    let world = World::start().await;
    world.run(Step::Order).await;
    let (first, version) = (world.served(), world.row().version);
    assert_eq!((world.run(Step::ReadWindow).await, world.row().version), (Outcome::WindowRead(None), version));
    let (start, end) = ("2030-01-01T00:00:00Z", "2030-01-03T00:00:00Z");
    world.authority().window = Some((start, end));
    world.run(Step::ReadWindow).await;
    let row = world.row();
    assert!((start.parse::<Timestamp>().unwrap()..end.parse().unwrap()).contains(&row.due));
    assert_eq!((world.run(Step::ReadWindow).await, world.row().version), (Outcome::WindowRead(None), row.version));
    world.run(Step::Order).await;
    assert_ne!(world.served(), first);
    assert_eq!(world.authority().orders[1]["replaces"], crate::acme::order::certificate_id(&first).unwrap().to_string());
    world.configure(|settings| settings.acme_directory = Some("https://two.invalid/directory".to_owned()));
    world.run(Step::Order).await;
    assert!(world.authority().orders[2]["replaces"].is_null());
}

#[tokio::test]
async fn polls_and_renewal_information_obey_retry_after() {
    let world = World::start().await;
    world.authority().retry_after = Some(900);
    for status in ["ready", "processing"] {
        assert_eq!(world.run(Step::Order).await, Outcome::Done);
        assert_eq!((world.row().due, world.authority().status), (NOW + Span::seconds(900), status));
    }
    world.run(Step::Order).await;
    world.served();
    assert_eq!(world.authority().orders.len(), 1);
    world.authority().window = Some(("2030-01-01T00:00:00Z", "2030-01-03T00:00:00Z"));
    assert_eq!(world.run(Step::ReadWindow).await, Outcome::WindowRead(Some(Span::seconds(900))));
    world.authority().broken = Some(("/directory", 429, "rateLimited"));
    assert_eq!(world.run(Step::ReadWindow).await, Outcome::WindowRead(Some(Span::seconds(7200))));
}

#[tokio::test]
async fn failed_renewals_wait_and_keep_the_certificate() {
    let world = World::start().await;
    world.run(Step::Order).await;
    let first = world.served();
    world.authority().fail_validation = true;
    world.run(Step::Order).await;
    assert_eq!((world.row().due, world.row().order, world.authority().orders.len()), (NOW + Span::seconds(60), None, 2));
    assert!(world.row().failure.unwrap().next_step.contains("records of a.test"));
    world.authority().broken = Some(("/new", 429, "rateLimited"));
    world.run(Step::Order).await;
    assert_eq!((world.row().due, world.row().failure.unwrap().failed_orders), (NOW + Span::seconds(7200), 1));
    assert_eq!(world.served(), first);
}

#[tokio::test]
async fn the_stored_key_is_registered_with_contact_and_binding() {
    let world = World::start().await;
    let (id, namespace, name) = (SecretId(Uuid::from_u128(3)), Name::new("shop").unwrap(), Name::new("eab").unwrap());
    let (key, sealed) = ring_ca::secrets::seal(&world.secret, &world.state(), id, b"aHVzaA==\n").unwrap();
    world.apply(Command::PutSecret { id, namespace, name, sealed, key, create: false });
    world.configure(|settings| {
        settings.acme_email = Some("admin@a.test".to_owned());
        settings.acme_eab_key_id = Some("id".to_owned());
        settings.acme_eab_secret = Some("shop/eab".to_owned());
    });
    let state = world.state();
    let account = world.service().account(&state).await.unwrap();
    assert_eq!(account.key_thumbprint(), state.acme_account().unwrap().thumbprint);
    let sent = world.authority().account.clone();
    assert_eq!(sent["contact"][0], "mailto:admin@a.test");
    let binding = &sent["externalAccountBinding"];
    let mut mac = Hmac::<sha2::Sha256>::new_from_slice(b"hush").unwrap();
    mac.update(format!("{}.{}", binding["protected"].as_str().unwrap(), binding["payload"].as_str().unwrap()).as_bytes());
    mac.verify_slice(&decode(&binding["signature"])).unwrap();
}
