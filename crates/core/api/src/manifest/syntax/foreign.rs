//! Recognises files of other programs, and says how to use them with ring.

use super::tree::Node;

const GUIDE: &str = "docs/reference/coming-from.md compares both formats";

/// The next step for a text in HCL, the language of Nomad. The YAML parser would report a misleading error.
pub(crate) fn explain_text(text: &str) -> Option<String> {
    let mut in_comment = false;
    let first = text.lines().map(str::trim).find(|line| {
        let comment = in_comment || line.starts_with("/*");
        in_comment = comment && !line.contains("*/");
        !comment && !line.is_empty() && !line.starts_with('#') && !line.starts_with("//")
    })?;
    let head = first.strip_suffix('{')?.trim_end();
    let (word, labels) = head.split_once(char::is_whitespace).unwrap_or((head, ""));
    let quoted = labels.split_whitespace().all(|label| label.len() > 2 && label.starts_with('"') && label.ends_with('"'));
    let is_word = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    (is_word && quoted)
        .then(|| format!("this file is HCL, such as a Nomad job, and not a manifest: write each group as a deployment; {GUIDE}"))
}

/// The next step for a file of Compose, Kubernetes or Nomad.
pub(crate) fn explain_tree(tree: &Node) -> Option<String> {
    let has = |key: &str| tree.get(key).is_some();
    if has("deployments") {
        return None;
    }
    if tree.get("services").is_some_and(|services| services.entries().is_some()) {
        return Some(
            "this file is a Compose file, and not a manifest: use ring apply FILE, or ring convert FILE > ring.yaml".to_owned(),
        );
    }
    if has("apiVersion") && has("kind") {
        return Some(format!("this file is a Kubernetes manifest: write each Deployment and Job as a deployment; {GUIDE}"));
    }
    let is_job =
        |key: &str| tree.get(key).is_some_and(|job| ["TaskGroups", "group"].iter().any(|field| job.get(field).is_some()));
    (is_job("Job") || is_job("job")).then(|| format!("this file is a Nomad job: write each group as a deployment; {GUIDE}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{Manifest, ManifestError};

    fn explained(text: &str) -> String {
        let read = Node::from_yaml(text).and_then(|tree| Manifest::from_tree(&tree));
        match read {
            Err(ManifestError::Foreign { message }) => message,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn files_of_other_programs_are_named_with_the_next_step() {
        for (text, program, next) in [
            ("services:\n  web: {image: nginx}\nconfigs: {a: {file: ./a}}\n", "Compose file", "ring convert FILE"),
            ("# docs\n\njob \"docs\" {\n  datacenters = [\"dc1\"]\n}\n", "HCL", "each group as a deployment"),
            ("/* a\n b */\nvariable \"tag\" {\n  default = \"1\"\n}\n", "HCL", "each group as a deployment"),
            ("{\"Job\": {\"ID\": \"a\", \"TaskGroups\": []}}", "Nomad job", "each group as a deployment"),
            (
                "apiVersion: apps/v1\nkind: Deployment\nspec: {}\n---\napiVersion: v1\nkind: Service\n",
                "Kubernetes",
                "each Deployment",
            ),
        ] {
            let message = explained(text);
            assert!(message.contains(program) && message.contains(next), "{text}: {message}");
        }
    }

    #[test]
    fn manifests_are_not_detected_as_foreign_files() {
        for text in
            ["{\n  \"deployments\": {}}", "deployments: {\n}", "# job \"x\" {\nnamespaces: {a: }", "image: x\nkind: job\nname: a"]
        {
            assert!(explain_text(text).is_none() && explain_tree(&Node::from_yaml(text).unwrap()).is_none(), "{text}");
        }
    }
}
