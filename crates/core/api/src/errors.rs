//! The stable error codes with their meanings and solutions. `docs/reference/errors.md` is generated from this table.

use ring_types::Rule;

/// The path below which the API serves the descriptions. The code follows.
pub const ENTRIES: &str = "/errors/";

macro_rules! codes {
    ($($code:ident = $word:literal, $status:literal: $meaning:literal, $next:literal;)+) => {
        /// The code of an error reply.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ErrorCode {
            $(#[doc = $meaning] $code,)+
        }

        impl ErrorCode {
            /// All codes, sorted by name.
            pub const ALL: &[Self] = &[$(Self::$code),+];

            /// The code in replies.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$code => $word),+ }
            }

            /// The HTTP status of replies with this code.
            pub const fn status(self) -> u16 {
                match self { $(Self::$code => $status),+ }
            }

            /// The meaning of the code.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$code => $meaning),+ }
            }

            /// How to solve the problem.
            pub const fn next_step(self) -> &'static str {
                match self { $(Self::$code => $next),+ }
            }
        }
    };
}

codes! {
    Forbidden = "auth.forbidden", 403: "The user or token does not have the required permission, or not in this namespace.",
        "Use a token with the permission and namespace from the message, or ask an administrator.";
    WrongLogin = "auth.login", 401: "The user name or password is wrong, or a trust rule has rejected the login.",
        "Try again. An administrator can set a new password with `ring user update`, and finds the reason of a rule in the audit log.";
    Unauthenticated = "auth.required", 401: "The request has no token, or the token is unknown, revoked or expired.",
        "Log in with `ring login`, or set `RING_TOKEN`.";
    MembersBusy = "cluster.busy", 409: "Another change of the control nodes is in progress.",
        "Try again when `ring cluster status` shows that the change is complete.";
    NoLeader = "cluster.no_leader", 503: "There is no leader. This is normal for one or two seconds during an election.",
        "Try again. If the error persists, check `ring cluster status` and the logs of the control nodes.";
    NoQuorum = "cluster.no_quorum", 503: "The majority of the control nodes is not reachable, so the cluster accepts no changes. Instances continue to run.",
        "Start the control nodes that the reply lists under `missing`. Meanwhile, use reads with `?consistency=stale`.";
    OutcomeUnknown = "cluster.outcome_unknown", 503: "The result did not arrive in time. The change may have been made, or may still be made.",
        "Repeat the request with the same `Idempotency-Key`. The change is then made only once.";
    EnrolUnavailable = "cluster.unavailable", 503: "The cluster cannot accept new hosts, or logins through a trust rule, at the moment.",
        "Try again. The message contains the reason.";
    ConfigNotFound = "config.not_found", 404: "The config does not exist, or the user has no access to it.", "See `ring config list`.";
    ConfigRenamed = "config.renamed", 409: "The request would change the name or namespace of a config.",
        "Create a new config and delete the old one.";
    DeliveryNotFound = "delivery.not_found", 404: "The delivery does not exist. It was successful, or it was deleted because of its age or the number of deliveries.",
        "See `ring webhook deliveries`.";
    DeploymentNotFound = "deployment.not_found", 404: "The deployment does not exist, or the user has no access to it.",
        "See `ring deployment list`.";
    ExecInterrupted = "exec.interrupted", 503: "The connection to the command was interrupted, or the control node between them is stopping. If possible, the runtime stops the command.",
        "Check the effects of the command, then run it again.";
    ExecProtocol = "exec.protocol", 400: "Invalid message, or send window exceeded.",
        "Compare the message with the documentation of the protocol.";
    ExecRefused = "exec.refused", 409: "The node cannot run the command. The message contains the reason.",
        "Follow the message.";
    Foreign = "http.error", 502: "A proxy or another program answered instead of ring. Only the command line reports this error.",
        "Check the address, and the proxies between the client and ring.";
    InstanceNotFound = "instance.not_found", 404: "The deployment has no instance with this id.", "See `ring deployment inspect`.";
    InstanceNotRunning = "instance.not_running", 409: "Commands can run only in running instances.",
        "Check the instance with `ring deployment inspect`, and its output with `ring deployment logs`.";
    JoinTokenNotFound = "join_token.not_found", 404: "The join token does not exist.", "See `ring cluster token list`.";
    LimitReached = "limit.reached", 409: "The cluster contains the maximum number or size of these objects.", "Delete some of them. See the documentation of the limits.";
    LogsUnreachable = "logs.unreachable", 503: "The node with the output is not reachable.",
        "Try again when `ring node list` shows the node as ready.";
    ManifestSyntax = "manifest.syntax", 400: "The manifest is not valid YAML or JSON, or exceeds a limit.", "Correct the line in the message.";
    MemberAlone = "member.alone", 409: "No other control node can become the leader.", "Add a control node first.";
    MemberBehind = "member.behind", 409: "The control node has not received all log entries yet.",
        "Try again. `ring cluster status` shows the progress.";
    MemberInvalid = "member.invalid", 409: "This change of the control nodes is not possible. For example, the last voter cannot be removed.",
        "Follow the message.";
    MemberLosesQuorum = "member.loses_quorum", 409: "After this change, the majority of the voters would not be reachable, and the cluster could not accept changes.",
        "Start the control nodes in the message, or remove those that will not return. Then try again.";
    MemberNotFound = "member.not_found", 404: "The control node does not exist or was removed.", "See `ring cluster members`.";
    NamespaceNotFound = "namespace.not_found", 404: "The namespace does not exist, or the user has no access to it.",
        "See `ring namespace list`.";
    NodeNotFound = "node.not_found", 404: "The node does not exist.", "See `ring node list`.";
    NodeUnreachable = "node.unreachable", 503: "The node of the instance is not reachable. Its instances continue to run.",
        "Try again when `ring node list` shows the node as ready.";
    ObjectConflict = "object.conflict", 409: "The change conflicts with an existing object. For example, the name is in use, or the object is used by others.",
        "Follow the message. It names the object.";
    ObjectForbidden = "object.forbidden", 403: "The cluster does not allow this change. For example, the last administrator cannot be deleted.",
        "Follow the message.";
    ObjectNotFound = "object.not_found", 404: "The object does not exist. It may have been deleted in the meantime.",
        "List the objects of this type.";
    ObjectState = "object.state", 409: "The state of the object does not allow this action.", "Correct this cause, then try again.";
    RequestBody = "request.body", 400: "The body is not valid JSON for this path, or not a valid part of an image.", "Compare it with `/openapi.json`.";
    FormatMismatch = "request.format", 412: "The command line or `ring-api` has another data format than the control node. Nothing was changed.",
        "Install the release of the cluster on the machine of the client. If the client is newer, run `ring host upgrade`.";
    RequestHttps = "request.https", 400: "The port uses HTTPS, but the request came as plain HTTP. Its content was sent unencrypted.",
        "Use `https://` in the address. `ring login` shows what else is required. Change a token or password that was sent.";
    RequestIdempotencyKey = "request.idempotency_key", 400: "The header `Idempotency-Key` is empty or too long.",
        "Send a UUID. Use a new one for each intended change.";
    RequestInvalid = "request.invalid", 422: "The request violates validation rules. All of them are in `violations`.",
        "Correct each violation. `GET /errors/CODE` describes its code.";
    RequestPath = "request.path", 400: "The path is invalid.", "Compare it with `/openapi.json`.";
    RequestQuery = "request.query", 400: "A query parameter is unknown or has an invalid value.",
        "Compare it with `/openapi.json`.";
    RequestSlow = "request.slow", 408: "The request body arrived too slowly. Nothing was changed.",
        "Try again with a faster connection. See the documentation of the limits.";
    RequestTimeout = "request.timeout", 504: "The control node did not answer in time. The change may have been made.",
        "Repeat the request with the same `Idempotency-Key`.";
    RequestTooLarge = "request.too_large", 413: "The request is too large.", "Split it. See the documentation of the limits.";
    RequestTooMany = "request.too_many", 429: "Too many requests, login attempts or open streams. The message contains the limit.",
        "Wait for the time in `Retry-After`. See the documentation of the limits.";
    RequestUpgrade = "request.upgrade", 426: "The path is a WebSocket, but the request does not ask for an upgrade.",
        "Use `ring deployment exec`, or a WebSocket client.";
    RouteClosed = "route.closed", 405: "The path does not support this method.", "Compare it with `/openapi.json`.";
    RouteNotFound = "route.not_found", 404: "The path does not exist.", "Compare it with `/openapi.json`.";
    SecretNotFound = "secret.not_found", 404: "The secret does not exist, or the user has no access to it.", "See `ring secret list`.";
    ServerBusy = "server.busy", 503: "Connection limit reached, in total or for this address, or too many open requests. The request had no effect.",
        "Try again after `Retry-After`. If it lasts, close unused connections, check the disks of the control nodes, or change `[server.limits]`.";
    ServerInternal = "server.internal", 500: "Internal error of the control node.",
        "Check its log and report the problem.";
    ServerStopping = "server.stopping", 503: "The control node is stopping.", "Use another control node.";
    ServerStorage = "server.storage", 503: "The control node has a disk error and is shutting down, or cannot read or write a stored image.",
        "Use another control node, and check the log of this one.";
    TokenNotFound = "token.not_found", 404: "The token does not exist, or the user has no access to it.", "See `ring token list`.";
    UserNotFound = "user.not_found", 404: "The user does not exist.", "See `ring user list`.";
    VolumeNotFound = "volume.not_found", 404: "The volume does not exist, or the user has no access to it.", "See `ring volume list`.";
    WebhookNotFound = "webhook.not_found", 404: "The webhook does not exist.", "See `ring webhook list`.";
}

impl ErrorCode {
    /// Finds a code by its text.
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.as_str() == word)
    }

    /// The type of the missing object in a `….not_found` code.
    pub fn subject(self) -> String {
        self.as_str().split('.').next().unwrap_or_default().replace('_', " ")
    }
}

/// The description of an error code or violation code, as plain text.
pub fn entry(code: &str) -> Option<String> {
    let page = |about: &str, meaning: &str, next: &str| format!("{code}\n\n{about}{meaning}\n\nWhat to do: {next}\n");
    if let Some(code) = ErrorCode::named(code) {
        return Some(page(&format!("HTTP status {}. ", code.status()), code.meaning(), code.next_step()));
    }
    let (field, word) = code.rsplit_once('.')?;
    let rule = Rule::ALL.iter().find(|rule| rule.as_str() == word)?;
    Some(page(&format!("HTTP status 422, violation at the field {field}. "), rule.meaning(), rule.next_step()))
}

/// The reference of all codes, in Markdown.
pub fn reference() -> String {
    let codes: Vec<_> = ErrorCode::ALL
        .iter()
        .map(|code| format!("| `{}` | {} | {} | {} |", code.as_str(), code.status(), code.meaning(), code.next_step()))
        .collect();
    let rules: Vec<_> =
        Rule::ALL.iter().map(|rule| format!("| `….{}` | {} | {} |", rule.as_str(), rule.meaning(), rule.next_step())).collect();
    format!(
        "## Replies\n\n\
         Errors of the API have the type `application/problem+json`, with the fields `status`, `code`, `detail` and sometimes `hint`. \
         The field `type` is the path of a description, which every control node serves: `GET {ENTRIES}CODE`. Codes are stable \
         across releases, but messages can change.\n\n\
         ```json\n{}\n```\n\n\
         | code | status | meaning | what to do |\n|---|---|---|---|\n{}\n\n\
         ## Violations\n\n\
         A reply with status 422 lists all violated rules under `violations`, each with `property_path`, `message` and `code`. \
         The code consists of the field and the rule. For example, `deployment.ports.published.duplicate` is the rule `duplicate` \
         for the field `ports[].published`.\n\n\
         | code | meaning | what to do |\n|---|---|---|\n{}",
        example(),
        codes.join("\n"),
        rules.join("\n"),
    )
}

fn example() -> String {
    let problem = crate::problem::Problem::new(ErrorCode::DeploymentNotFound, "deployment 'web' not found");
    serde_json::to_string_pretty(&problem).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_and_sorted() {
        let words: Vec<_> = ErrorCode::ALL.iter().map(|code| code.as_str()).collect();
        assert!(words.is_sorted_by(|a, b| a < b), "{words:?}");
        assert!(words.iter().all(|word| word.split('.').count() == 2), "{words:?}");
    }

    #[test]
    fn errors_and_violations_have_entries() {
        for code in ErrorCode::ALL {
            assert!(entry(code.as_str()).is_some_and(|text| text.contains(code.next_step())), "{code:?}");
        }
        let text = entry("deployment.ports.published.duplicate").unwrap();
        assert!(text.contains("the field deployment.ports.published") && text.contains(Rule::Duplicate.meaning()), "{text}");
        assert_eq!((entry("nothing"), entry("deployment.nothing")), (None, None));
    }

    #[test]
    fn the_subject_of_a_missing_object_is_in_its_code() {
        assert_eq!(ErrorCode::JoinTokenNotFound.subject(), "join token");
    }
}
