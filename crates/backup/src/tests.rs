//! A repository in a folder, and a cluster in memory.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use roomkeeper_export::removals::AsOf;
use roomkeeper_meta::NEWEST_FORMAT;
use roomkeeper_room::message_log::keys::message;
use roomkeeper_room::row::{NameRow, RoomRow};
use roomkeeper_room::{Item, MemRows, Payload, PayloadKind, Write, keys};
use roomkeeper_types::{
    ClusterId, Epoch, LifeId, LogPosition, MessageId, NodeId, Offset, ShardId, Timestamp, Via,
};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::protocol::{Answer, Group, Step, Viewed, decode_request, encode};
use crate::store::Lock;
use crate::{
    Created, Credentials, Cut, Error, FileSource, Key, Manifest, Place, Repository, Selection, Sharing,
    Source, chunk,
};

const DAY: Duration = Duration::from_secs(86_400);
const SHARING: Sharing = Sharing::Unchanged { repack_after: DAY };

type Hook = Box<dyn Fn(usize) -> Result<(), String> + Send + Sync>;

/// One shard, and an empty meta.
pub(crate) struct Fake {
    pub(crate) cluster: ClusterId,
    pub(crate) time: Timestamp,
    pub(crate) at: LogPosition,
    pub(crate) rows: MemRows,
    page: Mutex<Vec<Bytes>>,
    scans: AtomicUsize,
    fetched_bytes: AtomicUsize,
    /// Is called with the number of each scan of the shard.
    before_scan: Hook,
}

impl Fake {
    pub(crate) fn with(rooms: u64, messages: u64) -> Self {
        let (rows, page, scans, fetched_bytes) = Default::default();
        let before_scan = Box::new(|_| Ok(()));
        let mut fake = Self {
            cluster: ClusterId::generate(),
            time: Timestamp(1_800_000_000_000),
            at: LogPosition::default(),
            rows,
            page,
            scans,
            fetched_bytes,
            before_scan,
        };
        fake.publish(rooms, 0..messages);
        fake
    }

    /// Writes these messages of 1 KiB in each room. They cannot be compressed.
    fn publish(&mut self, rooms: u64, offsets: std::ops::Range<u64>) {
        for (index, offset) in (0..rooms).flat_map(|room| offsets.clone().map(move |offset| (room, offset))) {
            let key = message(LifeId { shard: ShardId(0), index, ordinal: 0 }, Offset(offset));
            let mut value = vec![0; 1 << 10];
            blake3::Hasher::new().update(&key).finalize_xof().fill(&mut value);
            self.rows.apply_writes(&[Write::Put(Bytes::copy_from_slice(&key), value.into())]);
        }
    }

    fn answer(&self, step: Step) -> Result<Answer, String> {
        Ok(match step {
            Step::Scan { group: Group::Meta, .. } => Answer::Scanned { chunks: Vec::new(), next: None },
            Step::Fetch { group: Group::Meta, .. } => Answer::Fetched(Vec::new()),
            Step::Scan { from, .. } => {
                (self.before_scan)(self.scans.fetch_add(1, Ordering::Relaxed))?;
                let page = chunk::page(&self.rows, &from).unwrap();
                let chunks = page.chunks.iter().map(|it| (chunk::hash(it), it.len() as u32)).collect();
                *self.page.lock() = page.chunks;
                Answer::Scanned { chunks, next: page.next }
            }
            Step::Fetch { wanted, .. } => {
                let page = std::mem::take(&mut *self.page.lock()).into_iter().zip(wanted);
                let chunks: Vec<_> =
                    page.filter_map(|(chunk, is_wanted)| is_wanted.then_some(chunk)).collect();
                self.fetched_bytes.fetch_add(chunks.iter().map(Bytes::len).sum(), Ordering::Relaxed);
                Answer::Fetched(chunks)
            }
            _ => Answer::Done,
        })
    }
}

impl Source for Fake {
    fn cut(&self) -> BoxFuture<'_, Result<Cut, String>> {
        let view = |group| Viewed { group, node: NodeId(1), at: self.at };
        let views = vec![view(Group::Shard(ShardId(0))), view(Group::Meta)];
        let time = self.time;
        Box::pin(async move {
            Ok(Cut { id: 1, cluster: self.cluster, format: NEWEST_FORMAT, time, views, needs_key: false })
        })
    }

    fn relay(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async move { Ok(encode(&self.answer(decode_request(&request)?.step))) })
    }
}

pub(crate) fn open(dir: &TempDir, key: Option<u8>) -> Repository {
    let place = Place::Folder(dir.path().to_owned());
    place.prepare().unwrap();
    place.open(key.map(|key| Key([key; 32])), Credentials::Keys, reqwest::Client::builder()).unwrap()
}

pub(crate) async fn create(repository: &Repository, fake: &Fake) -> Result<Created, Error> {
    repository.create(fake, SHARING, &|_| {}, &CancellationToken::new()).await
}

pub(crate) async fn prune(repository: &Repository, keep: usize) -> Result<usize, Error> {
    let selection = Selection { keep: NonZeroUsize::new(keep), delete: Vec::new() };
    Ok(repository.prune(&selection, &CancellationToken::new()).await?.deleted.len())
}

async fn verify_newest(repository: &Repository) -> Result<(), Error> {
    repository.verify(&repository.choose(None).await?.1, &|_| {}).await
}

async fn rows_in(repository: &Repository, manifest: &Manifest) -> MemRows {
    let index = repository.index(&manifest.shards[0]).await.unwrap();
    let chunks: Vec<Bytes> = repository.chunks(&index).try_concat().await.unwrap();
    let all = chunks.into_iter().flat_map(|chunk| chunk::rows(chunk).unwrap());
    let mut rows = MemRows::default();
    rows.apply_writes(&all.map(|(key, value)| Write::Put(key, value)).collect::<Vec<_>>());
    rows
}

fn files(dir: &TempDir) -> Vec<PathBuf> {
    let within = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = within(dir.path()).flat_map(|folder| within(&folder)).collect();
    files.sort();
    files
}

fn stored_bytes(dir: &TempDir) -> u64 {
    files(dir).iter().map(|file| file.metadata().unwrap().len()).sum()
}

#[tokio::test]
async fn second_backup_moves_about_what_changed_and_survives_the_prune_of_the_first() {
    let (dir, mut fake) = (TempDir::new().unwrap(), Fake::with(6, 2_000));
    let repository = open(&dir, Some(1));
    let first = create(&repository, &fake).await.unwrap();
    let before = fake.rows.clone();
    fake.publish(6, 2_000..2_020);
    fake.fetched_bytes = 0.into();
    let second = create(&repository, &fake).await.unwrap();
    let moved = second.manifest.added_bytes.max(fake.fetched_bytes.load(Ordering::Relaxed) as u64);
    assert!(moved < first.manifest.added_bytes * 3 / 100, "{moved} of {}", first.manifest.added_bytes);
    assert!(second.id > first.id, "although the clock stood still");
    assert!(rows_in(&repository, &first.manifest).await == before);
    assert_eq!(prune(&repository, 1).await.unwrap(), 1);
    assert!(rows_in(&repository, &second.manifest).await == fake.rows);
}

#[tokio::test]
async fn space_of_deleted_rows_is_freed() {
    let (dir, mut fake) = (TempDir::new().unwrap(), Fake::with(4, 200));
    let repository = open(&dir, None);
    create(&repository, &fake).await.unwrap();
    let full = stored_bytes(&dir);
    fake.rows = Fake::with(1, 200).rows;
    for _ in 0..2 {
        create(&repository, &fake).await.unwrap();
    }
    assert_eq!(prune(&repository, 1).await.unwrap(), 2);
    assert!(stored_bytes(&dir) < full / 3);
    verify_newest(&repository).await.unwrap();
}

#[tokio::test]
async fn any_file_that_is_changed_cut_short_or_missing_is_named_as_damaged() {
    for key in [None, Some(1)] {
        let dir = TempDir::new().unwrap();
        let repository = open(&dir, key);
        create(&repository, &Fake::with(1, 1)).await.unwrap();
        for file in files(&dir) {
            let whole = fs::read(&file).unwrap();
            let flipped = (0..whole.len()).step_by(whole.len().div_ceil(64)).map(|at| {
                let mut bytes = whole.clone();
                bytes[at] ^= 1 << (at % 8);
                Some(bytes)
            });
            let missing = file.parent().unwrap().ends_with("packs").then_some(None);
            let short = [0, whole.len() - 1].map(|len| Some(whole[..len].to_vec()));
            for changed in flipped.chain(short).chain(missing) {
                changed.map_or_else(|| fs::remove_file(&file), |bytes| fs::write(&file, bytes)).unwrap();
                let error = verify_newest(&repository).await.unwrap_err();
                assert!(
                    matches!(&error, Error::Damaged { object, .. } if Path::new(object) == file),
                    "{error}"
                );
            }
            fs::write(&file, whole).unwrap();
        }
        verify_newest(&repository).await.unwrap();
    }
}

#[tokio::test]
async fn place_takes_only_the_key_of_its_backups_and_shows_no_row_without_it() {
    let fake = Fake::with(1, 1);
    let row = &fake.rows.iter().next().unwrap().1[100..132];
    for (key, other, words) in
        [(Some(1), None, "--key-file"), (Some(1), Some(2), "another key"), (None, Some(1), "not encrypted")]
    {
        let dir = TempDir::new().unwrap();
        create(&open(&dir, key), &fake).await.unwrap();
        let (before, wrong) = (files(&dir), open(&dir, other));
        let is_shown =
            before.iter().any(|file| fs::read(file).unwrap().windows(row.len()).any(|it| it == row));
        assert_eq!(is_shown, key.is_none());
        for error in [
            create(&wrong, &fake).await.err(),
            prune(&wrong, 1).await.err(),
            verify_newest(&wrong).await.err(),
        ] {
            assert!(error.unwrap().to_string().contains(words));
        }
        assert_eq!(files(&dir), before);
    }
}

#[tokio::test]
async fn backup_of_a_newer_release_is_neither_read_nor_pruned() {
    let dir = TempDir::new().unwrap();
    let repository = open(&dir, None);
    let Created { id, manifest, .. } = create(&repository, &Fake::with(1, 1)).await.unwrap();
    let is_refused = async || {
        matches!(
            (verify_newest(&repository).await, prune(&repository, 1).await),
            (Err(Error::TooNew(_)), Err(Error::TooNew(_)))
        )
    };
    repository.put_manifest(id, &Manifest { format: NEWEST_FORMAT + 1, ..manifest }).await.unwrap();
    assert!(is_refused().await);
    let newer = b"RKBACKUP\x02anything";
    fs::write(dir.path().join(format!("backups/{id}")), [&newer[..], &chunk::hash(newer)].concat()).unwrap();
    assert!(is_refused().await);
}

#[tokio::test]
async fn backup_that_fails_or_is_interrupted_halfway_leaves_nothing() {
    let (dir, stop) = (TempDir::new().unwrap(), CancellationToken::new());
    let repository = open(&dir, None);
    create(&repository, &Fake::with(1, 10)).await.unwrap();
    let (before, mut fake) = (files(&dir), Fake::with(1, 13_000));
    // By the fifth scan, a pack is stored.
    fake.before_scan = Box::new(|scan| if scan < 4 { Ok(()) } else { Err("killed".to_owned()) });
    assert_eq!(
        create(&repository, &fake).await.unwrap_err().to_string(),
        "cannot read the cluster: n1: killed"
    );
    assert_eq!(files(&dir), before);

    let stopping = stop.clone();
    fake.scans = 0.into();
    fake.before_scan = Box::new(move |scan| {
        if scan == 4 {
            stopping.cancel();
        }
        Ok(())
    });
    assert!(matches!(repository.create(&fake, SHARING, &|_| {}, &stop).await, Err(Error::Interrupted)));
    assert_eq!(files(&dir), before);
}

#[tokio::test]
async fn storage_that_fails_halfway_adds_no_backup() {
    let (dir, mut fake) = (TempDir::new().unwrap(), Fake::with(1, 10));
    let repository = open(&dir, None);
    let first = create(&repository, &fake).await.unwrap();
    let (packs, aside) = (dir.path().join("packs"), dir.path().join("aside"));
    let paths = (packs.clone(), aside.clone());
    fake.publish(1, 10..20);
    fake.before_scan = Box::new(move |_| {
        fs::rename(&paths.0, &paths.1)
            .and_then(|()| fs::write(&paths.0, ""))
            .map_err(|error| error.to_string())
    });
    assert!(matches!(create(&repository, &fake).await, Err(Error::Storage { .. })));
    fs::remove_file(&packs).and_then(|()| fs::rename(aside, packs)).unwrap();
    assert_eq!(repository.ids().await.unwrap(), [first.id]);
    verify_newest(&repository).await.unwrap();
}

#[tokio::test]
async fn lock_keeps_out_backups_and_prunes_until_it_expires() {
    let (dir, fake) = (TempDir::new().unwrap(), Fake::with(1, 1));
    let repository = open(&dir, None);
    let _held = Lock::take(&repository).await.unwrap();
    assert!(matches!(create(&repository, &fake).await, Err(Error::Locked(_))));
    assert!(matches!(prune(&repository, 1).await, Err(Error::Locked(_))));
    let [lock] = &files(&dir)[..] else { panic!("the others left their locks") };
    fs::File::open(lock).unwrap().set_modified(SystemTime::now() - Duration::from_secs(125)).unwrap();
    create(&repository, &fake).await.unwrap();
}

#[tokio::test]
async fn prune_spares_other_clusters_other_files_and_the_last_whole_backup() {
    let (dir, mut fake) = (TempDir::new().unwrap(), Fake::with(1, 10));
    let repository = open(&dir, None);
    create(&repository, &fake).await.unwrap();
    create(&repository, &Fake::with(0, 0)).await.unwrap();
    fs::write(dir.path().join("packs/notes.pack"), "mine").unwrap();
    let before = files(&dir);
    fs::write(dir.path().join("packs/2026-01-01T00-00-00Z-killed-s0-0.pack"), "left").unwrap();
    fs::write(dir.path().join("packs/2026-01-01T00-00-00Z-killed-s0-1.pack#1"), "unfinished").unwrap();
    assert_eq!(prune(&repository, 1).await.unwrap(), 0);
    assert_eq!(files(&dir), before);

    fake.publish(1, 10..20);
    let Created { id, manifest, .. } = create(&repository, &fake).await.unwrap();
    fs::remove_file(dir.path().join("packs").join(&manifest.shards[0].index)).unwrap();
    let error = prune(&repository, 1).await.unwrap_err().to_string();
    assert!(error.contains(&format!("--delete {id}")), "{error}");
    // The next backup does not rely on the damaged one.
    create(&repository, &fake).await.unwrap();
    assert_eq!(prune(&repository, 1).await.unwrap(), 2);
    verify_newest(&repository).await.unwrap();
}

#[tokio::test]
async fn restore_needs_an_id_where_several_clusters_have_backups() {
    let dir = TempDir::new().unwrap();
    let repository = open(&dir, None);
    let real = create(&repository, &Fake::with(1, 10)).await.unwrap().id;
    assert_eq!(repository.choose_to_restore(None).await.unwrap().0, real);
    create(&repository, &Fake::with(0, 0)).await.unwrap();
    let error = repository.choose_to_restore(None).await.unwrap_err().to_string();
    assert!(error.contains("--backup ID") && error.contains(&real.to_string()), "{error}");
    assert_eq!(repository.choose_to_restore(Some(real)).await.unwrap().0, real);
}

#[tokio::test]
async fn one_room_is_read_as_its_export_from_a_small_part_of_the_backup() {
    // The messages of three rooms, of which the second has a name.
    let (dir, mut fake) = (TempDir::new().unwrap(), Fake::with(3, 0));
    let (room, life) = ("chat".parse().unwrap(), LifeId { shard: ShardId(0), index: 1, ordinal: 0 });
    fake.publish(3, 1..6_000);
    let empty =
        RoomRow::new("chat".parse().unwrap(), "ann".parse().unwrap(), Timestamp(1), Default::default());
    let mut rows = vec![
        (keys::name(&room), NameRow::Life(life).encode()),
        (keys::room(life).to_vec(), RoomRow { next: Offset(500), ..empty }.encode()),
    ];
    rows.extend((1..500).map(Offset).map(|offset| {
        let payload = Payload { kind: PayloadKind::Binary, bytes: vec![7; 1 << 10].into() };
        let (id, from, time) = (MessageId::generate(), "ann".parse().unwrap(), Timestamp(2));
        let item = Item { offset, epoch: Epoch(1), id, from, time, sent: None, payload, via: Via::Client };
        (message(life, offset).to_vec(), item.encode())
    }));
    fake.rows.apply_writes(
        &rows.into_iter().map(|(key, value)| Write::Put(key.into(), value)).collect::<Vec<_>>(),
    );
    let repository = open(&dir, Some(1));
    let Created { manifest, .. } = create(&repository, &fake).await.unwrap();
    assert!(
        repository
            .export_room(
                &manifest,
                &"other".parse().unwrap(),
                AsOf::new(manifest.time),
                FileSource::default()
            )
            .await
            .unwrap()
            .is_none()
    );

    let mut writer = roomkeeper_export::Writer::open(&fake.rows, &room).unwrap().unwrap();
    writer.set_as_of(AsOf::new(manifest.time));
    let mut expected = Vec::new();
    while let Some(roomkeeper_export::Segment::Lines(lines)) = writer.page(&fake.rows, 1 << 20).unwrap() {
        expected.push(lines);
    }
    let export = async || {
        let pages = repository
            .export_room(&manifest, &room, AsOf::new(manifest.time), FileSource::default())
            .await?
            .unwrap();
        pages.try_collect::<Vec<_>>().await.map(|pages| pages.concat())
    };
    let index = repository.index(&manifest.shards[0]).await.unwrap();
    let damage = |chunk: &crate::store::Chunk| {
        let file = dir.path().join("packs").join(&index.packs[chunk.pack].name);
        let mut bytes = fs::read(&file).unwrap();
        bytes[(chunk.offset + chunk.len / 2) as usize] ^= 1;
        fs::write(file, bytes).unwrap();
    };
    // Damage in the other rooms goes unnoticed. The room's own chunks are those that compress well.
    damage(&index.chunks[index.chunks.len() / 5]);
    damage(&index.chunks[index.chunks.len() * 7 / 10]);
    assert_eq!(export().await.unwrap(), expected.concat());
    index.chunks.iter().filter(|chunk| chunk.len < 1 << 10).for_each(damage);
    assert!(matches!(export().await, Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn damage_in_any_file_is_not_inherited_and_leaves_with_a_prune() {
    let fake = Fake::with(1, 100);
    // The manifest, both indexes and the pack.
    for victim in 0..4 {
        let dir = TempDir::new().unwrap();
        let repository = open(&dir, None);
        let first = create(&repository, &fake).await.unwrap();
        let file = &files(&dir)[victim];
        let mut bytes = fs::read(file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(file, bytes).unwrap();
        let second = create(&repository, &fake).await.unwrap();
        assert_eq!(second.damaged.map(|(id, _)| id), (victim > 0).then_some(first.id));
        assert_eq!(prune(&repository, 1).await.unwrap(), 1);
        verify_newest(&repository).await.unwrap();
        assert!(!file.exists());
    }
}

#[tokio::test]
async fn removed_row_leaves_a_pack_that_is_still_in_use_once_that_is_old() {
    let dir = TempDir::new().unwrap();
    let repository = open(&dir, None);
    let mut fake = Fake::with(1, 500);
    create(&repository, &fake).await.unwrap();
    let (key, text) =
        fake.rows.iter().next().map(|(key, row)| (key.to_vec(), row[100..132].to_vec())).unwrap();
    fake.rows.apply_writes(&[Write::Put(key.into(), "redacted".into())]);
    let mut step = async |pause: Duration| {
        fake.time = Timestamp(fake.time.millis() + pause.as_millis() as u64);
        let added = create(&repository, &fake).await.unwrap().manifest.added_bytes;
        prune(&repository, 1).await.unwrap();
        let has_text =
            files(&dir).iter().any(|file| fs::read(file).unwrap().windows(32).any(|it| it == text));
        let is_repacked = added > 400_000;
        (has_text, is_repacked)
    };
    assert_eq!(step(DAY / 3).await, (true, false));
    assert_eq!(step(DAY / 3).await, (true, false));
    assert_eq!(step(DAY / 3).await, (false, true));
    assert_eq!(step(DAY * 9).await, (false, false), "packs without unused chunks stay");
}

#[tokio::test]
async fn backup_outlasts_its_lock_unless_a_prune_deleted_its_packs_meanwhile() {
    for is_pruned in [false, true] {
        let dir = TempDir::new().unwrap();
        let repository = open(&dir, None);
        let lock = Lock::take(&repository).await.unwrap();
        let lapse = |progress: crate::Progress| {
            if progress.done == progress.total {
                lock.expire();
                let pack =
                    files(&dir).into_iter().find(|file| file.extension().is_some_and(|it| it == "pack"));
                pack.filter(|_| is_pruned).map(fs::remove_file).transpose().unwrap();
            }
        };
        let created = repository
            .create_locked(&lock, &Fake::with(1, 10), SHARING, &lapse, &CancellationToken::new())
            .await;
        assert_eq!((created.is_err(), repository.ids().await.unwrap().is_empty()), (is_pruned, is_pruned));
    }
}
