//! The data database with the handles of its column families.
//!
//! The bindings lock their own map of handles while they create or drop a family. That includes writing and verifying the options of all
//! families, so every replica's reads would wait for the disk, also on a runtime's threads.

use std::collections::HashMap;
use std::ops::Deref;

use parking_lot::RwLock;
use rocksdb::Options;
use self_cell::self_cell;

use super::families::Family;
use crate::Error;
use crate::rocks::Db;

type Handles<'db> = RwLock<HashMap<String, Family<'db>>>;

self_cell!(
    struct Shared {
        owner: Db,
        #[not_covariant]
        dependent: Handles,
    }
);

/// Create and drop its families only through these methods.
pub(super) struct DbWithHandles(Shared);

impl Deref for DbWithHandles {
    type Target = Db;

    fn deref(&self) -> &Db {
        self.0.borrow_owner()
    }
}

impl DbWithHandles {
    /// The database was opened with the families of these names.
    pub(super) fn new(db: Db, names: &[String]) -> Self {
        let db = Self(Shared::new(db, |_| RwLock::default()));
        names.iter().for_each(|name| db.keep_handle(name));
        db
    }

    /// Never waits for the disk.
    pub(super) fn handle(&self, name: &str) -> Option<Family<'_>> {
        self.0.with_dependent(|_, handles| handles.read().get(name).cloned())
    }

    pub(super) fn create_family(&self, name: &str, options: &Options) -> Result<(), Error> {
        self.create_cf(name, options).map_err(Error::rocks("creating a column family"))?;
        self.keep_handle(name);
        Ok(())
    }

    pub(super) fn drop_family(&self, name: &str) -> Result<(), Error> {
        self.0.with_dependent(|_, handles| {
            handles.write().remove(name);
        });
        self.drop_cf(name).map_err(Error::rocks("dropping a column family"))
    }

    fn keep_handle(&self, name: &str) {
        self.0.with_dependent(|db, handles| {
            let handle = db.cf_handle(name).expect("the bindings have a handle of each open family");
            handles.write().insert(name.to_owned(), handle);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::CStr;
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::thread;

    use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

    use super::*;
    use crate::DataStore;
    use crate::data::heap::DeadFilter;

    /// RocksDB asks for its name while it creates the family. The first answer waits for a message.
    struct SlowFactory {
        asked: Sender<()>,
        answer: Receiver<()>,
    }

    impl CompactionFilterFactory for SlowFactory {
        type Filter = DeadFilter;

        fn create(&mut self, _context: CompactionFilterContext) -> DeadFilter {
            DeadFilter::default()
        }

        fn name(&self) -> &CStr {
            if self.asked.send(()).is_ok() {
                self.answer.recv().unwrap();
            }
            c"slow"
        }
    }

    #[test]
    fn handle_is_found_while_another_family_is_created() {
        let folder = tempfile::tempdir().unwrap();
        let data = DataStore::open(folder.path()).unwrap();
        let db = &data.database().db;
        let (asked, creating) = channel();
        let (resume, answer) = channel();
        let mut options = Options::default();
        options.set_compaction_filter_factory(SlowFactory { asked, answer });
        thread::scope(|scope| {
            scope.spawn(|| db.create_family("slow", &options).unwrap());
            creating.recv().unwrap();
            drop(creating);
            assert!(db.handle("default").is_some());
            resume.send(()).unwrap();
        });
        assert!(db.handle("slow").is_some());
    }
}
