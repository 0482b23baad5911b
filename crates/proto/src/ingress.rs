//! Conversion of routes, certificates, and the settings, views and status of the ingress.

use ring_state::{AcmeAccount, Certificate, CertificateFailure, CertificateOrder, IngressCommand, IssuedCertificate};
use ring_types::ingress::{
    Backend, IngressEntry, IngressKey, IngressOptions, IngressSettings, IngressStatus, IngressUpdate, Route, RouteKey,
    RouteMetrics, RouteProtocol, RouteTls, ServedCanary, ServedCertificate, ServedRoute,
};

message! {
    Route => Route { host, path, port, protocol, listen, tls, https_redirect, redirect, strip_path, proxy_protocol, timeout }
    IngressSettings => IngressSettings {
        acme_directory, acme_email, acme_ca, acme_eab_key_id, acme_eab_secret, skip_dns_check, trusted_proxies, proxy_protocol,
        trusted_headers, tcp_ports, takeover_ports,
    }
    AcmeAccount => AcmeAccount { thumbprint, key, sealed }
    Certificate => Certificate { host, issued, order, failure, due, key, sealed, version }
    IssuedCertificate => IssuedCertificate { chain, issuer, directory, not_before, not_after }
    CertificateOrder => CertificateOrder { url, directory, created_at }
    CertificateFailure => CertificateFailure { message, next_step, at, failed_orders }
    IngressUpdate => IngressUpdate { complete, options, entries, removed }
    IngressOptions => IngressOptions { acme_thumbprint, trusted_proxies, proxy_protocol, trusted_headers, takeover_ports }
    ServedRoute => ServedRoute { route, namespace, deployment, backends, canary }
    ServedCanary => ServedCanary { deployment, weight, backends }
    Backend => Backend { instance, address, protocol, proxy_protocol }
    ServedCertificate => ServedCertificate { host, pem }
    IngressStatus => IngressStatus { listening, problems, connections, routes }
    RouteMetrics => RouteMetrics { route, requests, responses, errors, active, latency, latency_micros }
}

oneof! {
    IngressCommand => IngressCommand in ingress_command {
        values { Configure, CreateAccount, PutCertificate }
        records { SetRole { node, enabled }, DeleteCertificate { host, version }, RenewCertificate { host } }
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
