//! What Linux reports about the machine, and about the CPU time, memory and writes of processes.

use std::num::NonZero;

use anyhow::{Context, Result};
use tokio::time::Instant;

/// The unit of CPU times in `/proc`, on every architecture that Roomkeeper supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// The CPU seconds that had been used at some moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CpuTimes {
    at: Instant,
    servers: f64,
    client: f64,
    /// Unused, over all cores.
    idle: f64,
    cores: usize,
}

/// The average number of busy cores during an interval.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CpuUse {
    pub(crate) seconds: f64,
    pub(crate) servers: f64,
    pub(crate) client: f64,
    /// Other processes, the kernel's threads, and other guests of the host.
    pub(crate) others: f64,
}

impl CpuTimes {
    pub(crate) fn now(servers: &[u32]) -> Result<Self> {
        let process = |pid: &u32| parse_process_seconds(&read(&format!("{}/stat", proc_name(*pid)?))?);
        let machine = read("stat")?;
        Ok(Self {
            at: Instant::now(),
            servers: servers.iter().map(process).sum::<Result<_>>()?,
            client: process(&std::process::id())?,
            idle: sum_of_two_times(&machine, 4)?, // idle and iowait
            cores: machine.lines().skip(1).take_while(|line| line.starts_with("cpu")).count(),
        })
    }

    pub(crate) fn since(self, start: Self) -> CpuUse {
        let seconds = (self.at - start.at).as_secs_f64();
        let (servers, client) =
            ((self.servers - start.servers) / seconds, (self.client - start.client) / seconds);
        let busy = self.cores as f64 - (self.idle - start.idle) / seconds;
        CpuUse { seconds, servers, client, others: (busy - servers - client).max(0.0) }
    }
}

/// The resident memory of these processes.
pub(crate) fn resident_kib(pids: &[u32]) -> Result<f64> {
    pids.iter().map(|pid| read_kib(&format!("{}/status", proc_name(*pid)?), "VmRSS")).sum()
}

/// The most resident memory that any of these processes has had.
pub(crate) fn peak_mib(pids: &[u32]) -> Result<f64> {
    pids.iter().try_fold(0.0, |largest: f64, pid| {
        Ok(largest.max(read_kib(&format!("{}/status", proc_name(*pid)?), "VmHWM")? / 1_024.0))
    })
}

/// The machine's runnable threads, on average over the last minute.
pub(crate) fn load_average() -> Result<f64> {
    let average = read("loadavg")?.split(' ').next().and_then(|first| first.parse().ok());
    average.context("/proc/loadavg has an unknown format")
}

/// The bytes that processes have caused to be written to disk, in whole pages.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) all: f64,
    /// By Roomkeeper's thread for the Raft log.
    pub(crate) log: f64,
}

impl Written {
    pub(crate) fn now(pids: &[u32]) -> Result<Self> {
        let bytes_of = |task: &str| {
            let bytes = find_value(&read(&format!("{task}/io"))?, "write_bytes")
                .and_then(|it| it.parse::<f64>().ok());
            bytes.context("/proc does not count written bytes")
        };
        let mut written = Self::default();
        for pid in pids {
            let pid = proc_name(*pid)?;
            written.all += bytes_of(&pid)?;
            for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                let task = format!("{pid}/task/{}", thread?.file_name().display());
                // Other threads may end meanwhile.
                if read(&format!("{task}/comm")).is_ok_and(|name| name.trim() == "raft-log") {
                    written.log += bytes_of(&task)?;
                }
            }
        }
        Ok(written)
    }
}

/// The open sockets of these processes.
pub(crate) fn count_sockets(pids: &[u32]) -> Result<usize> {
    let count = |pid: &u32| {
        // A file may be closed meanwhile.
        let files = std::fs::read_dir(format!("/proc/{}/fd", proc_name(*pid)?))?
            .filter_map(|file| file.ok()?.path().read_link().ok());
        Ok(files.filter(|file| file.to_string_lossy().starts_with("socket:")).count())
    };
    pids.iter().map(count).sum()
}

/// Processor, cores, memory and kernel.
pub(crate) fn describe() -> Result<String> {
    let cores = std::thread::available_parallelism().map(NonZero::get)?;
    let processors = read("cpuinfo")?;
    let model = find_value(&processors, "model name").unwrap_or(std::env::consts::ARCH);
    let memory = read_kib("meminfo", "MemTotal")? / f64::from(1 << 20);
    Ok(format!("{cores} cores ({model}), {memory:.0} GiB, Linux {}", read("sys/kernel/osrelease")?.trim()))
}

/// The name in `/proc` of this process or a child. It differs from the pid if `/proc` belongs to an outer PID namespace, as after
/// `unshare --pid`.
fn proc_name(pid: u32) -> Result<String> {
    let mut names = String::from("self ");
    for thread in std::fs::read_dir("/proc/self/task")? {
        // A thread may end meanwhile.
        names += &std::fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
    }
    let own_pid = |name: &str| -> Option<u32> {
        find_value(&read(&format!("{name}/status")).ok()?, "NSpid")?.split_whitespace().last()?.parse().ok()
    };
    let name = names.split_whitespace().find(|name| own_pid(name) == Some(pid));
    name.map(str::to_owned).with_context(|| format!("/proc does not have the process {pid}"))
}

fn read(name: &str) -> Result<String> {
    std::fs::read_to_string(format!("/proc/{name}")).with_context(|| format!("cannot read /proc/{name}"))
}

fn read_kib(name: &str, key: &str) -> Result<f64> {
    let kib = find_value(&read(name)?, key).and_then(|value| value.strip_suffix(" kB")?.parse().ok());
    kib.with_context(|| format!("/proc/{name} has no {key}"))
}

fn find_value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(key)?.split_once(':')?.1.trim()))
}

/// User and system time of all threads, including those that have ended. They follow the name, which may contain anything.
fn parse_process_seconds(stat: &str) -> Result<f64> {
    sum_of_two_times(stat.rsplit(')').next().unwrap_or_default(), 11)
}

fn sum_of_two_times(fields: &str, first: usize) -> Result<f64> {
    let mut ticks = fields.split_whitespace().skip(first).map(str::parse::<f64>);
    let mut next =
        || ticks.next().and_then(Result::ok).context("/proc reports CPU time in an unknown format");
    Ok((next()? + next()?) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_time_is_found_behind_any_name() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194304 90 0 0 0 120 30 5 5 20 0";
        assert_eq!(parse_process_seconds(stat).unwrap(), 1.5);
        assert!(parse_process_seconds("7 (a) S 1").is_err());
    }
}
