//! Decides what the answer of a receiver means.

use std::time::SystemTime;

use reqwest::header::RETRY_AFTER;
use reqwest::{Response, StatusCode};
use ring_controller::DeliveryError;
use ring_types::{Span, WebhookFormat};

/// The most characters of an answer that an error quotes.
const MAX_QUOTE: usize = 100;
/// Healthchecks.io answers the ping of an unknown check with 200 and this text.
const UNKNOWN_CHECK: &str = "OK (not found)";

pub(super) fn judge(response: &Response, body: &str, format: WebhookFormat) -> Result<(), DeliveryError> {
    let status = response.status();
    let is_chat = matches!(format, WebhookFormat::Slack | WebhookFormat::Discord | WebhookFormat::Ntfy);
    match status {
        _ if format == WebhookFormat::Heartbeat && body.trim() == UNKNOWN_CHECK => {
            Err("answered that it has no such check".to_owned().into())
        }
        _ if status.is_success() => Ok(()),
        _ if status.is_redirection() => Err(format!("answered {status}: redirects are not followed").into()),
        _ => {
            // Another receiver can be an internal service, whose answers are not meant for the readers of webhooks.
            let cause = chat_error(body, response.url()).filter(|_| is_chat).map_or_default(|text| format!(" ({text})"));
            let is_final = is_chat && matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE);
            Err(DeliveryError { reason: format!("answered {status}{cause}"), retry_after: requested_pause(response), is_final })
        }
    }
}

/// Slack answers with one word, and Discord and ntfy with JSON. A text that repeats the address is omitted, because that is a password.
fn chat_error(body: &str, url: &url::Url) -> Option<String> {
    let json: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    let word = Some(body.trim()).filter(|text| !text.is_empty() && text.chars().all(|c| c.is_ascii_lowercase() || c == '_'));
    let text = json["message"].as_str().or(json["error"].as_str()).or(word)?;
    let values: Vec<_> = url.query_pairs().map(|(_, value)| value).collect();
    let mut secrets = url.path_segments()?.next_back().into_iter().chain(values.iter().map(AsRef::as_ref));
    let is_safe = !secrets.any(|secret| !secret.is_empty() && text.contains(secret));
    is_safe.then(|| text.replace(char::is_control, " ").chars().take(MAX_QUOTE).collect())
}

/// Returns the pause that an overloaded receiver asks for. The header contains seconds or a date.
fn requested_pause(response: &Response) -> Option<Span> {
    if !matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        return None;
    }
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    retry_after(text, SystemTime::now())
}

fn retry_after(text: &str, now: SystemTime) -> Option<Span> {
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(Span(seconds.saturating_mul(1000)));
    }
    let until = httpdate::parse_http_date(text).ok()?;
    let left = until.duration_since(now).unwrap_or_default();
    Some(Span(u64::try_from(left.as_millis()).unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        for (text, wanted) in [
            ("0", Some(0)),
            ("120", Some(120_000)),
            ("18446744073709551615", Some(u64::MAX)),
            ("Sun, 06 Nov 1994 08:50:37 GMT", Some(60_000)),
            ("Sun, 06 Nov 1994 08:48:37 GMT", Some(0)),
            ("-1", None),
            ("1.5", None),
            ("soon", None),
            ("", None),
        ] {
            assert_eq!(retry_after(text, now), wanted.map(Span), "{text}");
        }
    }
}
