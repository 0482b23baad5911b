//! Examples of routes, ingress settings and certificates.

use std::sync::Arc;

use ring_state::{
    AcmeAccount, Certificate, CertificateFailure, CertificateOrder, ClusterMeta, Command, Deployment, DnsChallenge,
    IngressCommand, IssuedCertificate, Node, Rekey, RekeyedValue, Row, SealedValue,
};
use ring_types::ingress::{
    BackendTls, DnsHook, DnsZone, IngressSettings, RateLimit, RouteDefinition, RouteProtocol, RouteRules, RouteTls,
};
use ring_types::{KeyId, Revision, Span, Specification};

use crate::{AT, DEPLOYMENT, LATER, NODE, OLDER, name, object, spec};

const HOST: &str = "shop.example";
const DIRECTORY: &str = "https://acme.example/directory";

fn settings() -> IngressSettings {
    IngressSettings {
        acme_directory: Some(DIRECTORY.into()),
        acme_email: Some("admin@shop.example".into()),
        acme_ca: Some("root".into()),
        acme_eab_key_id: Some("key-1".into()),
        acme_eab_secret: Some("shop/eab".into()),
        skip_dns_check: true,
        trusted_proxies: vec!["192.0.2.0/24".parse().unwrap(), "2001:db8::/32".parse().unwrap()],
        proxy_protocol: true,
        ..IngressSettings::default()
    }
}

fn account() -> AcmeAccount {
    AcmeAccount { thumbprint: "thumbprint".into(), key: KeyId(2), sealed: vec![0, 255, 3] }
}

pub(crate) fn certificate() -> Certificate {
    Certificate {
        host: HOST.into(),
        issued: Some(IssuedCertificate {
            chain: "chain".into(),
            issuer: "Example CA".into(),
            directory: DIRECTORY.into(),
            not_before: AT,
            not_after: LATER,
        }),
        order: Some(CertificateOrder { url: "https://acme.example/order/1".into(), directory: DIRECTORY.into(), created_at: AT }),
        failure: Some(CertificateFailure {
            message: "timeout".into(),
            next_step: "open port 80".into(),
            at: AT,
            failed_orders: 3,
        }),
        due: LATER,
        key: KeyId(2),
        sealed: vec![0, 255, 4],
        challenge: None,
        owner: None,
        version: Revision(9),
    }
}

fn zone() -> DnsZone {
    let hook = DnsHook { namespace: name("infra"), name: name("dns") };
    DnsZone { name: HOST.into(), hook, namespaces: vec![name("shop")], resolver: "192.0.2.53:53".parse().ok() }
}

fn challenge() -> DnsChallenge {
    let (name, value) = (format!("_acme-challenge.{HOST}"), "digest".into());
    DnsChallenge { name, zone: HOST.into(), value, hook: zone().hook, present: OLDER, cleanup: Some(DEPLOYMENT) }
}

pub(crate) fn commands() -> Vec<IngressCommand> {
    vec![
        IngressCommand::SetRole { node: NODE, enabled: true },
        IngressCommand::Configure(settings()),
        IngressCommand::CreateAccount(account()),
        IngressCommand::PutCertificate(certificate()),
        IngressCommand::DeleteCertificate { host: HOST.into(), version: Revision(9) },
        IngressCommand::RenewCertificate { host: HOST.into() },
        IngressCommand::PutDnsZone { zone: zone(), replace: true },
        IngressCommand::DeleteDnsZone { name: HOST.into() },
        IngressCommand::RunDnsHook { host: HOST.into(), version: Revision(9), challenge: challenge() },
    ]
}

pub(crate) fn resealed() -> Command {
    let values = [SealedValue::Certificate { host: HOST.into(), version: Revision(9) }, SealedValue::AcmeAccount];
    Command::Reseal(Rekey { key: KeyId(3), values: values.map(|value| RekeyedValue { value, sealed: vec![0, 255, 5] }).into() })
}

pub(crate) fn rows() -> [(&'static str, Row); 8] {
    let base = || RouteDefinition { host: HOST.into(), port: 8080, timeout: Span(30_000), ..RouteDefinition::default() };
    let routes = vec![
        RouteDefinition { path: "/api".into(), protocol: RouteProtocol::H2c, strip_path: true, https_redirect: false, ..base() },
        RouteDefinition { tls: RouteTls::Secret("tls".into()), redirect: Some("https://www.shop.example".into()), ..base() },
        RouteDefinition { protocol: RouteProtocol::Tcp, listen: Some(5432), tls: RouteTls::Off, proxy_protocol: true, ..base() },
    ];
    let spec = Arc::new(Specification { routes, ..spec::plain() });
    let rules = RouteRules {
        allow: vec!["203.0.113.0/24".parse().unwrap(), "2001:db8::/32".parse().unwrap()],
        basic_auth: Some("users".into()),
        rate_limit: Some(RateLimit { requests: 100, per: Span(60_000), burst: Some(20) }),
        compress: true,
        response_headers: [("X-Frame-Options".to_owned(), "DENY".to_owned())].into(),
        unavailable_page: None,
    };
    let instance_tls = Some(BackendTls { server_name: Some("shop.internal".into()), ca: Some("root".into()) });
    let with_rules = Arc::new(Specification { routes: vec![RouteDefinition { rules, instance_tls, ..base() }], ..spec::plain() });
    let routed_since = [(HOST.to_owned(), AT), (format!("{HOST}/"), LATER)].into();
    let access = IngressSettings {
        trusted_headers: vec!["x-forwarded-host".into()],
        tcp_ports: "25,5000-5999".parse().ok(),
        takeover_ports: "none".parse().ok(),
        ..IngressSettings::default()
    };
    [
        ("meta_ingress_access", Row::Meta(Arc::new(ClusterMeta { ingress: access, ..object::meta() }))),
        (
            "meta_ingress",
            Row::Meta(Arc::new(ClusterMeta { ingress: settings(), acme_account: Some(account()), ..object::meta() })),
        ),
        ("deployment_routes", Row::Deployment(Arc::new(Deployment { spec, ..object::deployment() }))),
        ("deployment_route_rules", Row::Deployment(Arc::new(Deployment { spec: with_rules, ..object::deployment() }))),
        ("deployment_routed_since", Row::Deployment(Arc::new(Deployment { routed_since, ..object::deployment() }))),
        ("meta_dns_zones", Row::Meta(Arc::new(ClusterMeta { dns_zones: vec![zone()], ..object::meta() }))),
        (
            "certificate_dns",
            Row::Certificate(Arc::new(Certificate { challenge: Some(challenge()), owner: Some(name("shop")), ..certificate() })),
        ),
        ("node_ingress", Row::Node(Arc::new(Node { ingress: true, ..object::node() }))),
    ]
}
