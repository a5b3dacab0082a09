//! A message on one line, for the log at the level `trace`.

use pointsman_wire::{Struct, Value};
use std::fmt::{self, Display, Formatter};

/// It leaves out fields that are null, and gives only the length of bytes: those are records or credentials.
pub(crate) struct Brief<'a>(pub(crate) &'a Struct);

impl Display for Brief<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (number, (name, value)) in self.0.fields().filter(|(_, value)| !value.is_null()).enumerate() {
            write!(f, "{}{name}=", if number > 0 { " " } else { "" })?;
            write_value(f, value)?;
        }
        f.write_str("}")
    }
}

fn write_value(f: &mut Formatter<'_>, value: &Value) -> fmt::Result {
    match value {
        Value::Null => f.write_str("null"),
        Value::Bool(flag) => flag.fmt(f),
        Value::Int(number) => number.fmt(f),
        Value::Float(number) => number.fmt(f),
        Value::Uuid(id) => uuid::Uuid::from_bytes(*id).fmt(f),
        Value::String(text) => write!(f, "{text:?}"),
        Value::Bytes(bytes) => write!(f, "<{} bytes>", bytes.len()),
        Value::Struct(nested) => Brief(nested).fmt(f),
        Value::Array(elements) => {
            f.write_str("[")?;
            for (number, element) in elements.iter().enumerate() {
                f.write_str(if number > 0 { " " } else { "" })?;
                write_value(f, element)?;
            }
            f.write_str("]")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_no_null_field_and_no_content_of_bytes() {
        let topic = Struct::new().with("Name", "a\nb").with("Partitions", vec![Value::Int(0), Value::Int(1)]);
        let message = Struct::new()
            .with("GroupId", Value::Null)
            .with("AuthBytes", bytes::Bytes::from_static(b"secret"))
            .with("Topics", vec![Value::Struct(topic)]);

        let line = Brief(&message).to_string();

        assert_eq!(line, r#"{AuthBytes=<6 bytes> Topics=[{Name="a\nb" Partitions=[0 1]}]}"#);
    }
}
