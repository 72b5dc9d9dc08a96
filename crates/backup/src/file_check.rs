//! Decides whether a scheduled backup counts as verified: S3 must have the objects of its files.

use std::sync::Arc;

use roomkeeper_cluster::{Job, JobKind, Node, file_place};
use roomkeeper_objects::FileStore;
use roomkeeper_types::Timestamp;

use crate::error::Error;
use crate::store::{Manifest, Repository};

/// Returns the place of files that the node has opened.
pub type CurrentFileStore = Arc<dyn Fn() -> Option<FileStore> + Send + Sync>;

#[derive(Clone, Copy)]
pub(crate) enum Verdict {
    Unchecked,
    Complete,
    LacksFiles,
}

pub(crate) struct FileCheck {
    node: Node,
    store: CurrentFileStore,
    job: Job,
    /// The time of the backup that this node has checked last.
    last: Option<(Timestamp, Verdict)>,
    /// Whether the cluster was told of that verdict.
    is_reported: bool,
}

impl FileCheck {
    pub(crate) fn new(node: Node, store: CurrentFileStore) -> Self {
        let job = node.jobs().job(JobKind::VerifyFiles, "");
        Self { node, store, job, last: None, is_reported: false }
    }

    /// What is known about the newest backup. One node's successful check counts for all, and ends this node's failure.
    pub(crate) fn verdict(&self, time: Timestamp) -> Verdict {
        let is_withdrawn = self.is_reported && self.node.verified_backup().is_none();
        match self.last.filter(|(checked, _)| *checked == time) {
            // A later backup has lacked files, which this one may name too.
            Some((_, Verdict::Complete)) if is_withdrawn => {}
            Some((_, verdict)) => return verdict,
            None => {}
        }
        let records = self.node.records().borrow().clone();
        let uses_s3 = (self.store)().is_some() || !matches!(file_place::read(&records), Ok(None));
        if uses_s3 && self.node.verified_backup() != Some(time) {
            return Verdict::Unchecked;
        }
        self.job.remove();
        Verdict::Complete
    }

    pub(crate) fn note_reported(&mut self) {
        self.is_reported = true;
    }

    /// An error leaves the backup unchecked.
    pub(crate) async fn run(&mut self, repository: &Repository, manifest: &Manifest) -> Result<(), Error> {
        let store = (self.store)();
        let checked = repository.check_files(manifest, store.as_ref()).await?;
        if checked.count > 0 && store.is_none() {
            return Err(Error::Input("this node cannot open the place of files".to_owned()));
        }
        let verdict = match &checked.first_loss {
            Some(first) => {
                self.job.fail(format_args!(
                    "S3 has lost {} of its {} files. The first: {first}",
                    checked.lost.len(),
                    checked.count
                ));
                Verdict::LacksFiles
            }
            None => {
                self.job.succeed();
                Verdict::Complete
            }
        };
        self.last = Some((manifest.time, verdict));
        self.is_reported = false;
        Ok(())
    }
}
