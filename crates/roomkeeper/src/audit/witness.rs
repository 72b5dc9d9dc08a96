//! Having a witness sign a checkpoint (C2SP tlog-witness).

use std::time::Duration;

use anyhow::{Context, Result, bail};
use reqwest::StatusCode;

use super::proofs::Log;
use crate::cli::ConnectArgs;

const PATIENCE: Duration = Duration::from_secs(20);

/// Returns the lines by which the witness signs `note`, the log's checkpoint.
///
/// # Errors
/// It does not answer, does not know the log, or has seen another one.
pub(super) async fn cosign(
    connect: &ConnectArgs,
    witness: &str,
    log: &Log<'_>,
    note: &str,
) -> Result<String> {
    let url = format!("{}/add-checkpoint", witness.trim_end_matches('/'));
    let http = connect.http(PATIENCE)?;
    // It says what it saw last if it is not this.
    let mut seen = 0;
    for _ in 0..3 {
        let proof: String = log.since_size(seen).await?.iter().map(|hash| format!("{hash}\n")).collect();
        let answer = http.post(&url).body(format!("old {seen}\n{proof}\n{note}")).send().await;
        let answer = answer.with_context(|| format!("the witness {witness} does not answer"))?;
        let (status, said) = (answer.status(), answer.text().await?);
        match status {
            StatusCode::OK if !said.trim().is_empty() && said.lines().all(|line| line.starts_with('—')) => {
                return Ok(said);
            }
            StatusCode::CONFLICT => match said.trim().parse() {
                Ok(size) if size > log.size() => bail!(
                    "the witness {witness} has signed a newer checkpoint, with {size} messages: export again. If this persists, the cluster \
                     has lost messages"
                ),
                Ok(size) if size != seen => seen = size,
                _ => {
                    bail!("the witness {witness} has seen another log of this size: do not trust the cluster")
                }
            },
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => {
                bail!(
                    "the witness {witness} does not know this log: its operator has to add the log's origin and key"
                )
            }
            StatusCode::UNPROCESSABLE_ENTITY => {
                bail!(
                    "the witness {witness} has seen messages that the log does not have: do not trust the cluster"
                )
            }
            _ => bail!("the witness {witness} answered {status}: {}", said.trim()),
        }
    }
    bail!("the witness {witness} is busy with other checkpoints of this log: try again")
}
