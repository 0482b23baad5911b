//! The request body of a delivery.

use ring_api::model::{HookObject, HookPayload};
use ring_controller::DeliveryAttempt;
use ring_state::HookEvent;

/// Builds the body. All attempts of a delivery have the same body.
pub(super) fn payload(attempt: &DeliveryAttempt) -> HookPayload {
    let delivery = &attempt.delivery;
    let event: &HookEvent = &delivery.event;
    HookPayload {
        delivery: delivery.id(),
        number: delivery.number,
        kind: event.kind.as_str().to_owned(),
        at: event.at,
        cluster: attempt.cluster,
        object: object(&event.object),
        before: event.before.clone(),
        after: event.after.clone(),
        reason: event.reason.clone(),
        message: event.message.clone(),
        instance: event.instance,
        node: event.node,
    }
}

/// Converts the object of an event into its form for the API and for receivers.
pub fn object(object: &ring_state::HookObject) -> HookObject {
    use ring_state::HookObject as Of;
    let (kind, id, namespace, name) = match object {
        Of::Deployment { id, namespace, name } => ("deployment", id.to_string(), Some(namespace), Some(name)),
        Of::Release { namespace, name, number } => ("release", number.to_string(), Some(namespace), Some(name)),
        Of::Volume { id, namespace, name } => ("volume", id.to_string(), Some(namespace), Some(name)),
        Of::Node { id, name } => ("node", id.to_string(), None, Some(name)),
        Of::Cluster { id } => ("cluster", id.to_string(), None, None),
        Of::Problem { subject, key } => {
            let (namespace, name) = (subject.namespace.as_ref().map(ToString::to_string), Some(subject.name.clone()));
            return HookObject { kind: subject.kind.to_string(), id: key.clone(), namespace, name };
        }
        Of::Webhook { id } => ("webhook", id.to_string(), None, None),
    };
    let (namespace, name) = (namespace.map(ToString::to_string), name.map(ToString::to_string));
    HookObject { kind: kind.to_owned(), id, namespace, name }
}
