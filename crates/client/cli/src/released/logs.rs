//! Reads output from a control node that cannot stream it.

use ring_api::client::Client;
use ring_api::query::LogQuery;
use ring_types::DeploymentId;

use crate::amounts::counted;
use crate::commands::deployment::logs::printer::{Printer, gap_message};
use crate::error::CliError;
use crate::output::Reply;

/// Maximum number of lines that older control nodes return.
const OLDER_LIMIT: usize = 20_000;

/// Reads the newest lines in one request, as older control nodes need it. A newer control node returns no lines here.
pub(crate) async fn read_newest(
    client: &Client,
    id: DeploymentId,
    query: &LogQuery,
    printer: &mut Printer,
) -> Result<Reply, CliError> {
    let (lines, gaps) = client.logs(id, query).await?;
    let limited = lines.len() >= OLDER_LIMIT && query.tail.is_none_or(|tail| tail as usize > OLDER_LIMIT);
    for line in lines {
        printer.line_after_warning(line)?;
    }
    let more = (gaps.more > 0).then(|| format!("no output of {}", counted(gaps.more, "more instance")));
    let limited = limited.then(|| format!("only the last {OLDER_LIMIT} lines are shown: the control node has an older release"));
    Ok(Reply::default().warn(gaps.gaps.iter().map(gap_message).chain(more).chain(limited)))
}
