//! Decides which releases this node runs beside (`docs/upgrades.md`).
//!
//! A node serves clients only from [`OLDEST_SERVED`] on. It shares a cluster of an older format with no earlier release, and switches
//! that cluster before it serves. The earlier releases then refuse the cluster by themselves.

use roomkeeper_consensus::PeerError;
use roomkeeper_meta::{Format, NEWEST_FORMAT};

use crate::error::StartError;
use crate::peer::message::Answer;
use crate::peer::payload::Version;

/// The format of the previous release.
pub(crate) const OLDEST_SERVED: Format = Format(7);
const PREVIOUS_RELEASE: &str = "release 0.7";

/// The version in a node's answer to `Request::Version`. `None`: the node is silent, or still starts.
pub(crate) fn read_version(answer: Result<bytes::Bytes, PeerError>) -> Option<Version> {
    match answer.map(|answer| Answer::decode(&answer)) {
        Ok(Ok(Answer::Version(version))) => Some(version),
        // The words of the releases that do not know the question.
        Err(PeerError::Refused(_, why)) if why.contains("unreadable message") => {
            Some(Version::new("89fa779 or older".to_owned(), Format::UNMARKED.0, Format::UNMARKED.0))
        }
        other => {
            tracing::debug!(?other, "a node did not tell its version");
            None
        }
    }
}

/// Refuses an earlier release among these nodes, unless one of them knows that the cluster has a format that is served.
pub(crate) fn check_releases(nodes: &[(String, Version)]) -> Result<(), StartError> {
    if nodes.iter().any(|(_, version)| version.format >= OLDEST_SERVED.0) {
        return Ok(());
    }
    let earlier = nodes.iter().filter(|(_, version)| version.newest_format < NEWEST_FORMAT);
    let Some((peer, oldest)) = earlier.min_by_key(|(_, version)| version.newest_format) else {
        return Ok(());
    };
    Err(StartError::PeerTooOld {
        peer: peer.clone(),
        version: oldest.version.clone(),
        format: oldest.format,
        previous: PREVIOUS_RELEASE,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node has a format, and reads up to another. Returns the number of the refused one.
    fn refused(nodes: &[(u32, u32)]) -> Option<String> {
        let node = |(k, (has, reads)): (usize, &(u32, u32))| {
            (k.to_string(), Version::new(String::new(), *has, *reads))
        };
        match check_releases(&nodes.iter().enumerate().map(node).collect::<Vec<_>>()) {
            Ok(()) => None,
            Err(StartError::PeerTooOld { peer, .. }) => Some(peer),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn earlier_release_is_refused_only_in_a_cluster_of_an_older_format() {
        assert_eq!(refused(&[]), None);
        assert_eq!(refused(&[(2, NEWEST_FORMAT)]), None);
        assert_eq!(refused(&[(7, 7)]), None);
        assert_eq!(refused(&[(6, 6)]).unwrap(), "0");
        assert_eq!(refused(&[(6, 7)]).unwrap(), "0", "its upgrade was never finished");
        assert_eq!(refused(&[(4, NEWEST_FORMAT), (4, 5), (4, 4)]).unwrap(), "2");
        assert_eq!(refused(&[(6, 6), (7, NEWEST_FORMAT)]), None, "the old node stops by itself");
    }
}
