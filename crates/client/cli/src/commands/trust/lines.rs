//! The lines with which a pipeline or a person uses a trust rule.

use ring_api::client::Client;
use ring_api::is_loopback;
use ring_api::model::{TrustProvider, TrustRule};
use url::Url;

use crate::commands::browser_login::CALLBACK;
use crate::context::Context;
use crate::control_nodes::candidates;
use crate::error::CliError;
use crate::output::Reply;
use crate::text::shell_word;

/// A variable, the option of `ring login` for the same setting, and the value.
type Setting = (&'static str, &'static str, String);

pub(super) async fn reply(context: &Context, client: &Client, rule: &TrustRule) -> Result<Reply, CliError> {
    let target = context.target()?;
    let (mut urls, mut pin) = (client.hosts().urls().to_vec(), target.api.ca_fingerprint.clone());
    // An administrator on a control node uses loopback, but others need its public addresses, and the authority for them.
    if urls.iter().any(is_loopback)
        && let Ok(status) = client.cluster().await
    {
        let (members, authority) = candidates(&status, &target.parse_hosts()?);
        let remote: Vec<_> = members.iter().filter_map(|text| Url::parse(text).ok()).filter(|url| !is_loopback(url)).collect();
        if !remote.is_empty() {
            (urls, pin) = (remote, pin.or(authority));
        }
    }
    let hosts: Vec<_> = urls.iter().map(|url| url.as_str().trim_end_matches('/')).collect();
    let ca_file = target.api.ca_file.as_ref().filter(|_| pin.is_none());
    let mut settings = vec![("RING_HOST", "--host", hosts.join(","))];
    settings.extend(pin.map(|pin| ("RING_CA_FINGERPRINT", "--ca-fingerprint", pin)));
    settings.extend(ca_file.map(|_| ("RING_CA_FILE", "--ca-file", "ring-ca.pem".to_owned())));
    settings.push(("RING_TRUST", "--trust", rule.name.clone()));
    let local =
        urls.iter().all(is_loopback).then(|| "only this host reaches the printed address; replace it for others".to_owned());
    let copy = ca_file.map(|path| format!("these lines need a copy of {} as ring-ca.pem", path.display()));
    Ok(Reply::lines(lines(rule, settings)).warn(local).warn(copy))
}

fn lines(rule: &TrustRule, mut settings: Vec<Setting>) -> Vec<String> {
    let yaml = |head: &str, settings: &[Setting]| {
        let rows = settings.iter().map(|(name, _, value)| format!("  {name}: {}", yaml_text(value)));
        head.lines().map(str::to_owned).chain(rows).collect()
    };
    match rule.provider {
        _ if rule.browser => {
            let redirects = [CALLBACK].into_iter().chain(rule.dashboard_url.as_deref()).collect::<Vec<_>>().join(" and ");
            let options: Vec<_> = settings.iter().map(|(_, option, value)| format!("{option} {}", shell_word(value))).collect();
            vec![format!("# At the issuer, allow the redirect to {redirects}"), format!("ring login {}", options.join(" "))]
        }
        TrustProvider::Github => {
            settings.push(("RING_AUDIENCE", "", rule.audience.clone()));
            yaml("permissions:\n  id-token: write\n  contents: read\nenv:", &settings)
        }
        TrustProvider::Gitlab => {
            let token = format!("id_tokens:\n  RING_ID_TOKEN:\n    aud: {}", yaml_text(&rule.audience));
            yaml(&format!("timeout: 1h  # also the lifetime of the ID token\n{token}\nvariables:"), &settings)
        }
        _ => {
            let exports = settings.iter().map(|(name, _, value)| format!("export {name}={}", shell_word(value)));
            exports
                .chain([format!("# Also set RING_ID_TOKEN or RING_ID_TOKEN_FILE, with the audience {}", rule.audience)])
                .collect()
        }
    }
}

/// A string of JSON is also one of YAML. Without quotes, a name or a fingerprint could be a number.
fn yaml_text(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
