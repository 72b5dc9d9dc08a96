//! The first page of a search across all rooms, with SQLite's FTS5 beside it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use crate::figures::{Figure, Figures, Summary};
use crate::machine::{CpuTimes, resident_kib};
use crate::recovery::wait_until_idle;
use crate::run::{Run, Settings};
use crate::servers::{Servers, output_of};
use crate::stored::PREFIX;
use crate::systems::{Cluster, Roomkeeper};
use crate::text::Text;
use crate::wire::http::Request;

const PAGE_HITS: usize = 20;
const REPEATS: usize = 11;
/// Chat logs have its trigrams, but not the word.
const ABSENT: &str = "roomkeeper";
/// Both systems find a word of this length anywhere in a longer one.
const LETTERS_MIN: usize = 5;
/// SQLite needs a minute and 250 MB to index this many, so larger trials run without it.
const SQLITE_MESSAGES_MAX: usize = 1_000_000;

#[derive(Debug, Clone, Copy, Deserialize)]
struct Page {
    millis: f64,
    hits: usize,
}

/// The output of `fts5.py`.
#[derive(Debug, Deserialize)]
struct Sqlite {
    index_seconds: f64,
    index_bytes: f64,
    pages: [Page; 3],
}

pub(crate) async fn measure(
    messages: usize,
    program: &Path,
    servers: &mut Servers,
    settings: &Settings,
) -> Result<Figures> {
    let has_peer = messages <= SQLITE_MESSAGES_MAX;
    let messages = messages.div_ceil(settings.shrink);
    let [common, rare] = choose_words(&settings.text, messages)?;
    let words = [common.as_str(), rare.as_str(), ABSENT];
    let sqlite =
        if has_peer { Some(measure_sqlite(messages, words, servers, &settings.text).await?) } else { None };
    let run = Run::filled(messages, program, servers, settings).await?;
    let cluster = &run.cluster;

    let kib_before = resident_kib(&run.pids)?;
    // The common word reads only the newest messages, so the absent one is still cold.
    let cold_common = first_page(cluster, &common).await?;
    let start = CpuTimes::now(&run.pids)?;
    let cold_absent = first_page(cluster, ABSENT).await?;
    let cpu = CpuTimes::now(&run.pids)?.since(start);
    let count = messages as f64;
    let mut figures = Figures::from([
        (Figure::Messages, count),
        (Figure::ColdCommonMillis, cold_common.millis),
        (Figure::ColdAbsentMillis, cold_absent.millis),
        (Figure::CpuSeconds, cpu.servers * cpu.seconds),
        (Figure::ResidentBytes, (resident_kib(&run.pids)? - kib_before) * 1024.0 / count),
    ]);
    if let Some(sqlite) = &sqlite {
        figures.insert(Figure::SqliteIndexSeconds, sqlite.index_seconds);
        figures.insert(Figure::SqliteIndexBytes, sqlite.index_bytes / count);
    }
    let filter_bytes = cluster.sum_metric("roomkeeper_search_filter_bytes").await?;
    figures.extend(filter_bytes.map(|bytes| (Figure::FilterBytes, bytes / count)));

    // Followers are still building their filters. A shrunk run may have a debug build, which never counts as idle.
    if settings.shrink == 1 {
        wait_until_idle(&run.pids).await?;
    }

    let warm = [
        (Figure::CommonMillis, Figure::SqliteCommonMillis),
        (Figure::RareMillis, Figure::SqliteRareMillis),
        (Figure::AbsentMillis, Figure::SqliteAbsentMillis),
    ];
    for (index, (word, (ours, theirs))) in words.into_iter().zip(warm).enumerate() {
        let expected = sqlite.as_ref().map(|sqlite| sqlite.pages[index]);
        let mut times = Vec::new();
        for _ in 0..REPEATS {
            let Page { millis, hits } = first_page(cluster, word).await?;
            match expected {
                Some(page) => {
                    ensure!(hits == page.hits, "\"{word}\" has {hits} hits, but {} in SQLite", page.hits)
                }
                None => ensure!((hits == 0) == (word == ABSENT), "\"{word}\" has {hits} hits"),
            }
            times.push(millis);
        }
        figures.extend(Summary::of_values(times.into_iter()).map(|times| (ours, times.median)));
        figures.extend(expected.map(|page| (theirs, page.millis)));
    }

    let searches = Cell::new(0_usize);
    let searching = async {
        loop {
            first_page(cluster, words[searches.get() % words.len()]).await?;
            searches.set(searches.get() + 1);
        }
    };
    figures.extend(run.chat_during(searching).await?);
    figures.insert(Figure::PerSecond, searches.get() as f64 / settings.duration.as_secs_f64());

    for index in 0..run.pids.len() {
        servers.restart(index)?;
    }
    // This prefix has no rooms, so the search waits for every owner, and loads no filter.
    let is_served = async || {
        let request = Request::new(cluster.address(), "POST", "/v1/search?user=reader");
        request.body("application/json", br#"{"q": "any", "prefix": "unused"}"#).json().await
    };
    // Until then the map may name the former owners, and hide a hand-over that would fail the timed search.
    servers.wait_until(&is_served).await?;
    cluster.settle(servers).await?;
    servers.wait_until(is_served).await?;
    figures.insert(Figure::RestartedAbsentMillis, first_page(cluster, ABSENT).await?.millis);
    Ok(figures)
}

/// Continues through short replies, as the SDKs do, until the page is full or the search has ended.
async fn first_page(cluster: &Roomkeeper, word: &str) -> Result<Page> {
    let began = Instant::now();
    let mut query = json!({"q": word, "prefix": PREFIX, "limit": PAGE_HITS});
    let mut hits = 0;
    loop {
        let body = query.to_string();
        let request = Request::new(cluster.address(), "POST", "/v1/search?user=reader");
        let mut reply = request.body("application/json", body.as_bytes()).json().await?;
        hits += reply["hits"].as_array().context("a search has no list of hits")?.len();
        if hits >= PAGE_HITS || reply["next"].is_null() {
            return Ok(Page { millis: began.elapsed().as_secs_f64() * 1e3, hits: hits.min(PAGE_HITS) });
        }
        query["after"] = reply["next"].take();
    }
}

/// The most frequent word of the stored lines, and one of the rarest.
fn choose_words(text: &Text, messages: usize) -> Result<[String; 2]> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for number in 0..messages.min(text.line_count()) {
        let line = text.line(number).to_ascii_lowercase();
        for word in line.split(|c: char| !c.is_ascii_lowercase()).filter(|word| word.len() >= LETTERS_MIN) {
            *counts.entry(word.to_owned()).or_default() += 1;
        }
    }
    let mut words: Vec<(usize, String)> = counts.into_iter().map(|(word, count)| (count, word)).collect();
    words.sort_unstable();
    let (_, common) = words.last().context("--text: it has no word of five letters to search for")?;
    let rarest = words.partition_point(|(count, _)| *count == words[0].0);
    Ok([common.clone(), words[rarest / 2].1.clone()])
}

async fn measure_sqlite(messages: usize, words: [&str; 3], servers: &Servers, text: &Text) -> Result<Sqlite> {
    let folder = tempfile::tempdir_in(servers.path_of("."))?;
    let lines: Vec<_> = (0..text.line_count()).map(|number| text.line(number)).collect();
    std::fs::write(folder.path().join("lines"), lines.join("\n"))?;
    let path = folder.path().display().to_string();
    let count = messages.to_string();
    let mut arguments = vec!["tools/comparison/fts5.py", path.as_str(), count.as_str()];
    arguments.extend(words);
    let output = output_of(Path::new("python3"), &arguments).await?;
    serde_json::from_str(&output).context("cannot read the figures of SQLite")
}
