//! The form of instance ids in the log.

use ring_types::InstanceId;

/// The last eight digits of an instance id, for log messages. The first ones are a time, and often equal.
pub(crate) fn short_id(instance: InstanceId) -> String {
    let mut text = instance.to_string();
    text.split_off(text.len() - 8)
}
