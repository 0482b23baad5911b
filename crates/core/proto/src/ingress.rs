//! Conversion of routes, certificates, and the settings, views and status of the ingress.

use ring_state::{
    AcmeAccount, Certificate, CertificateFailure, CertificateOrder, DnsChallenge, IngressCommand, IssuedCertificate,
};
use ring_types::ingress::{
    AllowList, Backend, BackendTls, CanaryCounts, ClusterTraffic, IngressEntry, IngressKey, IngressOptions, IngressSettings,
    IngressStatus, IngressUpdate, Logins, ObservedCanary, Outcomes, RateLimit, Route, RouteDefinition, RouteKey, RouteMetrics,
    RoutePeriod, RouteProtocol, RouteRates, RouteRules, RouteTls, ServedAuthority, ServedCanary, ServedCertificate, ServedRoute,
    ServedRules, TrafficReport,
};
use ring_types::traffic::{Comparison, Counts, Observation};

use crate::{Wire, WireError};

message! {
    RouteDefinition => Route {
        host, path, port, protocol, listen, tls, https_redirect, redirect, strip_path, proxy_protocol, timeout, instance_tls
        ; rules
    }
    RouteRules => RouteRules { allow, basic_auth, rate_limit, compress, response_headers, unavailable_page }
    RateLimit => RateLimit { requests, per, burst }
    BackendTls => BackendTls { server_name, ca }
    IngressSettings => IngressSettings {
        acme_directory, acme_email, acme_ca, acme_eab_key_id, acme_eab_secret, skip_dns_check, trusted_proxies, proxy_protocol,
        trusted_headers, tcp_ports, takeover_ports,
    }
    AcmeAccount => AcmeAccount { thumbprint, key, sealed }
    Certificate => Certificate { host, issued, order, failure, due, key, sealed, challenge, owner, version }
    ring_types::ingress::DnsHook => DnsHook { namespace, name }
    ring_types::ingress::DnsZone => DnsZone { name, hook, namespaces, resolver }
    DnsChallenge => DnsChallenge { name, zone, value, hook, present, cleanup }
    IssuedCertificate => IssuedCertificate { chain, issuer, directory, not_before, not_after }
    CertificateOrder => CertificateOrder { url, directory, created_at }
    CertificateFailure => CertificateFailure { message, next_step, at, failed_orders }
    IngressUpdate => IngressUpdate { complete, options, entries, removed }
    IngressOptions => IngressOptions { acme_thumbprint, trusted_proxies, proxy_protocol, trusted_headers, takeover_ports }
    ServedRoute => ServedRoute { route, namespace, deployment, backends, canary, authorities ; rules }
    ServedAuthority => ServedAuthority { name, pem }
    ServedRules => ServedRules { allow, logins, rate_limit, compress, response_headers, unavailable_page }
    AllowList => AllowList { networks }
    Logins => Logins { namespace, secret, salt, digests }
    ServedCanary => ServedCanary { deployment, weight, backends }
    Backend => Backend { instance, address, protocol, proxy_protocol, tls, is_primary }
    ServedCertificate => ServedCertificate { host, pem }
    IngressStatus => IngressStatus { listening, problems, connections, routes, log_dropped_at }
    RouteMetrics => RouteMetrics { route, requests, responses, errors, active, latency, latency_micros, abandoned, local }
    TrafficReport => TrafficReport { canaries, period }
    CanaryCounts => CanaryCounts { deployment, series, stable, canary }
    Outcomes => Outcomes { answered, server_errors, failed_connections }
    RoutePeriod => RoutePeriod { span, routes }
    ClusterTraffic => ClusterTraffic { canaries, span, routes, silent }
    ObservedCanary => ObservedCanary { deployment, observation }
    Observation => CanaryObservation { since, total, recent, silent }
    Comparison => VersionComparison { canary, previous }
    Counts => VersionCounts { requests, errors }
    RouteRates => RouteRates { route, requests_per_hour, errors_per_hour, local_per_hour, p50_micros, p99_micros }
}

/// A view has the rules beside the route, because they come from several versions.
impl Wire for Route {
    type Message = <RouteDefinition as Wire>::Message;

    fn to_wire(&self) -> Self::Message {
        RouteDefinition::from(self.clone()).to_wire()
    }

    fn from_wire(message: Self::Message) -> Result<Self, WireError> {
        RouteDefinition::from_wire(message).map(Self::from)
    }
}

#[cfg(test)]
impl crate::testing::Sample for Route {
    fn sample(source: &mut crate::testing::Source<'_>) -> Self {
        RouteDefinition::sample(source).into()
    }
}

oneof! {
    IngressCommand => IngressCommand in ingress_command {
        values { Configure, CreateAccount, PutCertificate }
        records {
            SetRole { node, enabled }, DeleteCertificate { host, version }, RenewCertificate { host },
            PutDnsZone { zone, replace }, DeleteDnsZone { name }, RunDnsHook { host, version, challenge },
        }
        tuples {}
    }
}

oneof! {
    RouteTls => RouteTls in route_tls {
        values { Secret }
        records { Auto {}, Off {} }
        tuples {}
    }
}

oneof! {
    RouteKey => RouteKey in route_key {
        values { Tcp }
        records { Http { host, path } }
        tuples {}
    }
}

oneof! {
    IngressEntry => IngressEntry in ingress_entry {
        values { Route, Certificate }
        records {}
        tuples {}
    }
}

oneof! {
    IngressKey => IngressKey in ingress_key {
        values { Route, Certificate }
        records {}
        tuples {}
    }
}

enumeration! {
    RouteProtocol => RouteProtocol { Http, H2c, Tcp }
}
