//! Violations of validation rules and their stable codes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One broken rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Violation {
    /// The path of the field, such as `deployments.web.ports[1].published`.
    pub property_path: String,
    /// The problem and its solution.
    pub message: String,
    /// Stable code: the field and the rule, such as `deployment.ports.published.duplicate`.
    pub code: String,
}

impl Violation {
    /// A violation at `path`. `field` is the path as it appears in the code: without labels and indexes.
    pub fn new(path: impl Into<String>, field: &str, rule: Rule, message: impl Into<String>) -> Self {
        Self { property_path: path.into(), message: message.into(), code: format!("{field}.{}", rule.as_str()) }
    }
}

macro_rules! rules {
    ($($rule:ident = $word:literal: $meaning:literal, $next:literal;)+) => {
        /// A validation rule. Its name is the last part of a violation's code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $(#[doc = $meaning] $rule,)+
        }

        impl Rule {
            /// All rules, sorted by name.
            pub const ALL: &[Self] = &[$(Self::$rule),+];

            /// The name of the rule.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$rule => $word),+ }
            }

            /// The meaning of the rule.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$rule => $meaning),+ }
            }

            /// How to solve the problem.
            pub const fn next_step(self) -> &'static str {
                match self { $(Self::$rule => $next),+ }
            }
        }
    };
}

rules! {
    AboveLimit = "above_limit": "A request is above its limit.", "Lower the request, or raise the limit.";
    Absolute = "absolute": "A path has to be absolute.", "Start the path with `/`.";
    Ambiguous = "ambiguous": "Several fields contradict each other.", "Keep only one of them.";
    Cycle = "cycle": "Deployments depend on each other in a cycle.", "Remove one `depends_on` of the cycle.";
    Duplicate = "duplicate": "A name or value occurs twice.", "Remove or rename one of them.";
    Empty = "empty": "A name is empty.", "Enter a name.";
    Invalid = "invalid": "The value is not valid for this field.", "Enter a value as the message describes it.";
    Job = "job": "The field is only for workers, but the deployment is a job.", "Remove the field, or change `kind` to `worker`.";
    Length = "length": "A text is too short or too long.", "Use a length within the limits of the message.";
    Max = "max": "The maximum is below the minimum.", "Raise `max` or lower `min`.";
    Min = "min": "The minimum is too low.", "Use at least 1.";
    Mismatch = "mismatch": "The field conflicts with its namespace or another object.", "Follow the message.";
    Nodes = "nodes": "There are more replicas than nodes that can publish the port. Each node can publish a port only once.",
        "Lower `replicas`, add nodes, extend `placement`, or remove the port.";
    NotInlined = "not_inlined": "The config contains `files`, which only the command line can read.",
        "Send the contents as `data`, or use `ring apply`.";
    NotOfType = "not_of_type": "The field does not belong to this `type`.", "Remove the field, or change `type`.";
    Ports = "ports": "Network mode `host` does not support `ports`: the instance uses the ports of the host.",
        "Remove `ports`, or use mode `bridge`.";
    Range = "range": "The number is out of range.", "Use a number within the range of the message.";
    Replicas = "replicas": "The other fields of the deployment allow only one replica.",
        "Set `replicas` to 1, or change the field that the code names.";
    Required = "required": "A required field is missing.", "Add the field.";
    TargetCpu = "target_cpu": "The target load of the autoscaling is not a valid percentage.",
        "Use a number from 1 to 99.";
    TooLarge = "too_large": "The value is too large.", "Use a size within the limit of the message.";
    TooMany = "too_many": "There are too many items.", "Use a number within the limit of the message.";
    Type = "type": "The value has the wrong type, such as a list instead of a map.",
        "Use the type in the message.";
    Unknown = "unknown": "The value is unknown.", "Use one of the values in the message.";
    UnknownField = "unknown_field": "The field is unknown.", "Correct the name. The message contains the most similar one.";
    Unset = "unset": "A variable has no value.",
        "Set it in the environment or with `--env-file`, or write `${NAME:-default}`.";
    Worker = "worker": "The field is only for jobs, but the deployment is a worker.", "Remove the field, or change `kind` to `job`.";
    Zero = "zero": "The number has to be above zero.", "Use 1 or more.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_names_are_unique_and_sorted() {
        let words: Vec<_> = Rule::ALL.iter().map(|rule| rule.as_str()).collect();
        assert!(words.is_sorted_by(|a, b| a < b), "{words:?}");
        assert!(words.iter().all(|word| word.chars().all(|c| c.is_ascii_lowercase() || c == '_')), "{words:?}");
    }

    #[test]
    fn a_code_is_the_field_and_the_rule() {
        let violation = Violation::new("deployments.web.image", "deployment.image", Rule::Required, "image is required");
        assert_eq!(violation.code, "deployment.image.required");
    }
}
