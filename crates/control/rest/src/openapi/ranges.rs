//! Gives each integer without its own limits the range of its Rust type.

use serde_json::{Map, Value};

pub(super) fn complete(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(complete),
        Value::Object(fields) => {
            complete_integer(fields);
            fields.values_mut().for_each(complete);
        }
        _ => {}
    }
}

/// utoipa describes an unsigned type as the signed one of its size, with a minimum. Signed types in the model have no minimum, or
/// a negative one.
fn complete_integer(schema: &mut Map<String, Value>) {
    let is_unsigned = schema.get("minimum").and_then(Value::as_f64).is_some_and(|minimum| minimum >= 0.0);
    let (least, most): (i64, u64) = match (schema.get("format").and_then(Value::as_str), is_unsigned) {
        (Some("int32"), true) => (0, u32::MAX.into()),
        (Some("int32"), false) => (i32::MIN.into(), i32::MAX as u64),
        (Some("int64"), true) => (0, u64::MAX),
        (Some("int64"), false) => (i64::MIN, i64::MAX as u64),
        _ => return,
    };
    schema.entry("minimum").or_insert_with(|| least.into());
    let most = schema.entry("maximum").or_insert_with(|| most.into()).as_u64();
    // Generators choose their type by the format, and `restart.max` really has the highest unsigned value.
    if most > Some(i32::MAX as u64) {
        schema.insert("format".to_owned(), "int64".into());
    }
}
