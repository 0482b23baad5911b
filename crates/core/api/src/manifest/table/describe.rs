//! Describes a shape in words, such as `list of at most 100 [routes](#route)`.
//!
//! The compiler runs this code, because the public field `Field::kind` is a `&'static str`. Constant functions have no
//! formatting and no iterators.

use super::shape::Shape;

const CAPACITY: usize = 200;

#[derive(Clone, Copy)]
enum Number {
    Singular,
    Plural,
}

/// An ASCII text. A longer one than the capacity does not compile.
pub(crate) struct Description {
    bytes: [u8; CAPACITY],
    len: usize,
}

impl Description {
    pub(crate) const fn of(shape: Shape) -> Self {
        let mut text = Self { bytes: [0; CAPACITY], len: 0 };
        text.shape(shape, Number::Singular);
        text
    }

    pub(crate) const fn as_str(&self) -> &str {
        match std::str::from_utf8(self.bytes.split_at(self.len).0) {
            Ok(text) => text,
            Err(_) => panic!("a description must be ASCII"),
        }
    }

    const fn shape(&mut self, shape: Shape, number: Number) {
        match shape {
            Shape::Nothing => self.push("nothing"),
            Shape::Boolean => self.noun("boolean", number),
            Shape::Content => self.noun("content", number),
            Shape::Integer(least, most) => {
                self.integer(least);
                self.push(" to ");
                self.integer(most);
            }
            Shape::Words(words) => self.words(words),
            Shape::Text(format, examples) => {
                self.noun(format.noun, number);
                self.push(if examples.is_empty() { "" } else { " such as " });
                self.words(examples);
            }
            Shape::List(items, limit) => {
                self.collection("list", number, limit);
                self.shapes(items, " or ", Number::Plural);
            }
            Shape::Map(keys, values, limit) => {
                self.collection("map", number, limit);
                self.noun(keys, if limit.is_some() { Number::Plural } else { Number::Singular });
                self.push(" to ");
                self.shapes(values, " or ", Number::Singular);
            }
            Shape::Object(layout) => self.link(layout.section.title, number),
            Shape::Either(shapes) => self.shapes(shapes, ", or ", number),
        }
    }

    const fn shapes(&mut self, mut shapes: &[Shape], separator: &str, number: Number) {
        while let [first, rest @ ..] = shapes {
            self.shape(*first, number);
            self.push(if rest.is_empty() { "" } else { separator });
            shapes = rest;
        }
    }

    const fn words(&mut self, mut words: &[&str]) {
        while let [first, rest @ ..] = words {
            self.push("`");
            self.push(first);
            self.push(if rest.is_empty() { "`" } else { "`, " });
            words = rest;
        }
    }

    const fn collection(&mut self, noun: &str, number: Number, limit: Option<usize>) {
        self.noun(noun, number);
        self.push(" of ");
        if let Some(limit) = limit {
            self.push("at most ");
            self.integer(limit as i64);
            self.push(" ");
        }
    }

    const fn link(&mut self, title: &str, number: Number) {
        self.push("[");
        let start = self.len;
        self.noun(title, number);
        // An abbreviation such as GPU keeps its capitals.
        if self.bytes[start + 1].is_ascii_lowercase() {
            self.bytes[start].make_ascii_lowercase();
        }
        self.push("](#");
        let mut rest = title.as_bytes();
        while let [first, others @ ..] = rest {
            self.byte(if *first == b' ' { b'-' } else { first.to_ascii_lowercase() });
            rest = others;
        }
        self.push(")");
    }

    const fn noun(&mut self, noun: &str, number: Number) {
        self.push(noun);
        match (number, noun.as_bytes()) {
            (Number::Singular, _) => {}
            (Number::Plural, [.., b'c', b'y']) => {
                self.len -= 1;
                self.push("ies");
            }
            (Number::Plural, _) => self.push("s"),
        }
    }

    const fn integer(&mut self, value: i64) {
        if value < 0 {
            self.push("-");
        }
        let value = value.abs();
        if value >= 10 {
            self.integer(value / 10);
        }
        self.byte(b'0' + (value % 10) as u8);
    }

    const fn push(&mut self, text: &str) {
        let mut rest = text.as_bytes();
        while let [first, others @ ..] = rest {
            self.byte(*first);
            rest = others;
        }
    }

    const fn byte(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }
}

#[cfg(test)]
mod tests {
    use crate::manifest::SECTIONS;

    #[test]
    fn the_type_of_a_field_is_described_with_its_range_and_links() {
        for (name, expected) in [
            ("replicas", "0 to 10000, or `all`"),
            ("kind", "`worker`, `job`"),
            ("soft", "-1 to 9223372036854775807"),
            ("depends_on", "list of at most 100 [dependencies](#dependency)"),
            ("gpus", "0 to 64, or list of [GPU requests](#gpu-request)"),
            ("ports", "list of [ports](#port) or texts such as `8080:80`"),
            ("files", "map of key to path"),
        ] {
            let field = SECTIONS.iter().flat_map(|section| section.fields).find(|field| field.name == name).unwrap();
            assert_eq!(field.kind, expected);
        }
    }
}
