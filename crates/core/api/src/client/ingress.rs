//! Requests for ingress nodes, routes and certificates.

use reqwest::Method;
use ring_types::NodeId;

use super::endpoints::{encode_segment, with_namespace};
use super::send::Request;
use super::{Client, ClientError};
use crate::model::{
    Certificate, ConfigureIngress, CreateDnsZone, DnsZone, Ingress, IngressSettings, ListedRoute, Node, ObjectReply,
    RevisionReply, SetIngressRole,
};

impl Client {
    /// Returns the ingress settings and the current state of all ingress nodes.
    pub async fn ingress(&self) -> Result<Ingress, ClientError> {
        self.call(Request::new(Method::GET, "/ingress")).await
    }

    /// Changes the given ingress settings.
    pub async fn configure_ingress(&self, body: &ConfigureIngress) -> Result<ObjectReply<IngressSettings>, ClientError> {
        self.call(Request::new(Method::PUT, "/ingress").json(body)?).await
    }

    /// Gives a node the ingress role, or removes the role.
    pub async fn set_ingress_role(&self, node: NodeId, enabled: bool) -> Result<ObjectReply<Node>, ClientError> {
        self.call(Request::new(Method::PUT, &format!("/nodes/{node}/ingress")).json(&SetIngressRole { enabled })?).await
    }

    /// Lists the DNS zones for certificates.
    pub async fn dns_zones(&self) -> Result<Vec<DnsZone>, ClientError> {
        self.call(Request::new(Method::GET, "/ingress/dns-zones")).await
    }

    /// Creates or replaces a DNS zone.
    pub async fn create_dns_zone(&self, body: &CreateDnsZone) -> Result<ObjectReply<DnsZone>, ClientError> {
        self.call(Request::new(Method::POST, "/ingress/dns-zones").json(body)?).await
    }

    /// Deletes a DNS zone. Its certificates stay until they expire.
    pub async fn delete_dns_zone(&self, name: &str) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/ingress/dns-zones/{}", encode_segment(name)))).await
    }

    /// Lists the routes of one or all namespaces.
    pub async fn routes(&self, namespace: Option<&str>) -> Result<Vec<ListedRoute>, ClientError> {
        self.call(Request::new(Method::GET, &with_namespace("/routes", namespace))).await
    }

    /// Lists the certificates of one or all namespaces.
    pub async fn certificates(&self, namespace: Option<&str>) -> Result<Vec<Certificate>, ClientError> {
        self.call(Request::new(Method::GET, &with_namespace("/certificates", namespace))).await
    }

    /// Requests a new certificate for a host. The call does not wait for the order.
    pub async fn renew_certificate(&self, host: &str) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/certificates/{}/renew", encode_segment(host)))).await
    }
}
