//! Files: the rates of uploads and downloads, chat during uploads, and the memory that a file in S3 takes.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::process::Command;
use tokio::time::{Instant, sleep_until};

use crate::figures::{Figure, Figures};
use crate::load::{File, MIB};
use crate::machine::peak_mib;
use crate::run::{Run, Settings};
use crate::servers::{Servers, free_addresses};
use crate::systems::{Cluster, Roomkeeper};
use crate::wire::http::Request;

const FILES: usize = 128;
const FILE_MIB: usize = 8;
const AT_ONCE: usize = 4;
/// Together 10 MiB a second.
const PHOTO_MIB: usize = 2;
const PHOTO_EVERY: Duration = Duration::from_millis(200);
/// The nodes sign their requests. This program creates the bucket without a signature.
const S3_USERS: &str = r#"{"identities": [
    {"name": "nodes", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin"]},
    {"name": "anonymous", "actions": ["Admin"]}
]}"#;

/// Uploads all files, and then downloads them.
pub(crate) async fn rates(cluster: &impl Cluster, settings: &Settings) -> Result<Figures> {
    let files: Vec<File> =
        (0..FILES.div_ceil(settings.shrink)).map(|number| File::new(number, FILE_MIB * MIB)).collect();
    let mib = (files.len() * FILE_MIB) as f64;
    cluster.create_bucket().await?;
    let began = Instant::now();
    let uploads =
        stream::iter(files).map(|file| async move { anyhow::Ok((file, cluster.upload(file).await?)) });
    let stored: Vec<(File, String)> = uploads.buffer_unordered(AT_ONCE).try_collect().await?;
    let uploaded = Instant::now();
    let downloads = stream::iter(stored).map(|(file, id)| async move { cluster.download(file, &id).await });
    downloads.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    Ok(Figures::from([
        (Figure::FileMib, mib),
        (Figure::UploadMibPerSecond, mib / (uploaded - began).as_secs_f64()),
        (Figure::DownloadMibPerSecond, mib / uploaded.elapsed().as_secs_f64()),
    ]))
}

pub(crate) async fn chat_during_uploads(
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    let run = Run::<Roomkeeper>::new(program, servers, settings).await?;
    let cluster = &run.cluster;
    let done = Cell::new(0_usize);
    let uploading = async {
        let began = Instant::now();
        let upload = |number: u32| async move {
            sleep_until(began + PHOTO_EVERY * number).await;
            cluster.upload(File::new(number as usize, PHOTO_MIB * MIB)).await
        };
        let mut uploads = stream::iter(0_u32..).map(upload).buffer_unordered(AT_ONCE);
        while uploads.try_next().await?.is_some() {
            done.set(done.get() + 1);
        }
        bail!("the uploads have ended")
    };
    let mut figures = run.chat_during(uploading).await?;
    let rate = (done.get() * PHOTO_MIB) as f64 / settings.duration.as_secs_f64();
    figures.insert(Figure::UploadMibPerSecond, rate);
    Ok(figures)
}

/// One file goes to SeaweedFS through a node, and comes back.
pub(crate) async fn in_s3(
    mib: usize,
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    let mut store = Servers::new(&settings.data)?;
    let endpoint = start_seaweedfs(&mut store).await;
    let endpoint = endpoint.map_err(|error| anyhow!("SeaweedFS: {error:#}{}", store.log_tails()))?;
    servers.environment = vec![
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ACCESS_KEY_ID", "id".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
    ];
    let config = "[files]\nplace = \"s3://files/comparison\"\ncredentials = \"keys\"\n";
    let cluster = Roomkeeper::start_with(program, servers, config).await?;
    let file = File::new(0, mib * MIB / settings.shrink);
    let before = peak_mib(&servers.pids())?;
    let id = cluster.upload(file).await?;
    cluster.download(file, &id).await?;
    Ok(Figures::from([
        (Figure::FileMib, file.size as f64 / MIB as f64),
        (Figure::EarlyMib, before),
        (Figure::PeakMib, peak_mib(&servers.pids())?),
    ]))
}

/// Starts it with the bucket `files`, and returns its URL.
async fn start_seaweedfs(store: &mut Servers) -> Result<String> {
    let found = Command::new("tools/peer.sh").arg("weed").kill_on_drop(true).output().await?;
    ensure!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr).trim());
    let weed = String::from_utf8(found.stdout)?;
    let ports = ["s3.port", "master.port", "volume.port", "filer.port"];
    let flags = ports.into_iter().flat_map(|port| [port.to_owned(), format!("{port}.grpc")]);
    let addresses = free_addresses(2 * ports.len())?;
    let flags: Vec<String> =
        flags.zip(&addresses).map(|(flag, address)| format!("-{flag}={}", address.port())).collect();
    let fixed = "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config=config -s3.port.iceberg=0 \
                 -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=32";
    let arguments: Vec<&str> = fixed.split(' ').chain(flags.iter().map(String::as_str)).collect();
    store.spawn(Path::new(weed.trim()), &arguments, S3_USERS)?;
    let s3 = addresses[0];
    store.wait_until(async || Request::new(s3, "PUT", "/files").text().await).await?;
    // The first object makes it create volumes. It holds later ones back for about 15 s, until those exist.
    for path in ["/files/first", "/files/second"] {
        let probe = Request::new(s3, "PUT", path).body("text/plain", b"probe");
        store.wait_until(async || probe.text().await).await?;
    }
    Ok(format!("http://{s3}"))
}
