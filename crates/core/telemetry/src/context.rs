//! Trace ids, the header `traceparent`, and sampling.

const RANDOM_IDS: u64 = 1 << 56;

/// Identifies a span, for its children.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanContext {
    pub(crate) trace: u128,
    /// The parent of a root span has 0.
    pub(crate) span: u64,
    pub(crate) sampled: bool,
}

impl SpanContext {
    /// Parses the header `traceparent` of W3C Trace Context.
    pub(crate) fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut hex = |digits: usize| {
            let field = fields.next()?;
            let valid = field.len() == digits && field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(field, 16).ok().filter(|_| valid)
        };
        let (version, trace, span, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
        // Later versions can append fields.
        let valid = version != 0xff && trace != 0 && span != 0 && (version > 0 || fields.next().is_none());
        valid.then_some(Self { trace, span: span as u64, sampled: flags & 1 == 1 })
    }

    /// Creates the id of a new span in the same trace.
    pub(crate) fn child(self) -> Self {
        Self { span: rand::random::<u64>().max(1), ..self }
    }
}

/// Selects the exported traces.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sampler {
    pub(crate) follows_parent: bool,
    /// From 0 to 1.
    pub(crate) ratio: f64,
}

impl Sampler {
    pub(crate) const DEFAULT: Self = Self { follows_parent: true, ratio: 1.0 };

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (follows_parent, ratio) = match text {
            "always_on" => (false, 1.0),
            "always_off" => (false, 0.0),
            "parent_based_always_on" => (true, 1.0),
            "parent_based_always_off" => (true, 0.0),
            _ => (true, text.strip_prefix("ratio:")?.parse::<f64>().ok()?),
        };
        (0.0..=1.0).contains(&ratio).then_some(Self { follows_parent, ratio })
    }

    pub(crate) fn selects(self, parent: Option<SpanContext>) -> bool {
        match parent {
            Some(parent) if self.follows_parent => parent.sampled,
            // W3C Trace Context puts the random part of a trace id into its last seven bytes.
            Some(parent) => (parent.trace as u64) & (RANDOM_IDS - 1) < (self.ratio * RANDOM_IDS as f64) as u64,
            None => rand::random::<f64>() < self.ratio,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_is_accepted() {
        let header = |version: &str, trace: u8, span: u8, rest: &str| {
            SpanContext::parse(&format!("{version}-{trace:032x}-{span:016x}-{rest}"))
        };
        assert_eq!(header("00", 10, 2, "01"), Some(SpanContext { trace: 10, span: 2, sampled: true }));
        assert_eq!(header("01", 10, 2, "02-x"), Some(SpanContext { trace: 10, span: 2, sampled: false }));
        assert_eq!([header("ff", 1, 1, "01"), header("00", 0, 1, "01"), header("00", 1, 0, "01")], [None; 3]);
        assert_eq!(["", "+1", "0A", "01-x", "é"].map(|rest| header("00", 1, 1, rest)), [None; 5]);
    }

    #[test]
    fn a_ratio_without_the_parent_depends_only_on_the_trace_id() {
        let half = Sampler { follows_parent: false, ratio: 0.5 };
        let selects = |trace| half.selects(Some(SpanContext { trace, span: 1, sampled: false }));
        assert_eq!([1, u128::MAX << 56, 1 << 55, u128::MAX].map(selects), [true, true, false, false]);
    }

    #[test]
    fn samplers_decide_with_and_without_a_parent() {
        let parents = [None, Some(true), Some(false)].map(|flag| flag.map(|sampled| SpanContext { trace: 1, span: 1, sampled }));
        let decisions = |name: &str| Sampler::parse(name).map(|sampler| parents.map(|parent| sampler.selects(parent)));
        assert_eq!(decisions("always_on"), Some([true; 3]));
        assert_eq!(decisions("always_off"), Some([false; 3]));
        assert_eq!(["parent_based_always_on", "ratio:1"].map(decisions), [Some([true, true, false]); 2]);
        assert_eq!(["parent_based_always_off", "ratio:0"].map(decisions), [Some([false, true, false]); 2]);
        assert_eq!(["ratio:NaN", "ratio:10", "on"].map(decisions), [None; 3]);
    }
}
