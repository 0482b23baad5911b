//! Object ids derived from request ids. A repeated request creates the same objects on every control node.

use ring_types::RequestId;
use sha2::{Digest, Sha256};
use uuid::{Builder, Uuid};

/// Derives an id from a request. `label` names its use, such as `token`.
pub fn derive(request: RequestId, label: &str) -> Uuid {
    hash_parts(&[b"object", request.0.as_bytes(), label.as_bytes()])
}

/// Derives a request id from its parts.
pub fn request_id(parts: &[&[u8]]) -> RequestId {
    let parts: Vec<_> = std::iter::once(b"request".as_slice()).chain(parts.iter().copied()).collect();
    RequestId(hash_parts(&parts))
}

/// A random id for a request that is never repeated.
pub fn random_request_id() -> RequestId {
    RequestId(Uuid::new_v4())
}

/// As [`random_request_id`], but ordered by time. The requests of one batch then change the same part of their index.
pub fn ordered_request_id() -> RequestId {
    RequestId(Uuid::now_v7())
}

fn hash_parts(parts: &[&[u8]]) -> Uuid {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let digest = hash.finalize();
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest[..16]);
    Builder::from_custom_bytes(bytes).into_uuid()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_deterministic_for_each_request() {
        let one = request_id(&[b"user", b"key"]);
        assert_eq!(one, request_id(&[b"user", b"key"]));
        assert_ne!(one, request_id(&[b"userk", b"ey"]));
        assert_eq!(derive(one, "a"), derive(one, "a"));
        assert_ne!(derive(one, "a"), derive(one, "b"));
        assert_ne!(random_request_id(), random_request_id());
    }
}
