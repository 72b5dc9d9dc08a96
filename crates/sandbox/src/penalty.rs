//! How long rooms and apps may keep the worker busy with code that has to be stopped.
//!
//! All apps of a node share its workers, and a worker takes 50 ms to stop an event that loops. That time is charged to the event's room. The
//! app as a whole is charged only for what harms other apps in spite of their turns, such as killing the worker: anybody may be able to
//! create rooms, and must not lock other users out. A room or app that exceeds its allowance rests: none of its events run until enough
//! time has passed.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use roomkeeper_types::{AppName, AppVersion, RoomName};
use tokio::time::Instant;

/// How much time may be wasted.
#[derive(Clone, Copy)]
struct Allowance {
    at_once: Duration,
    /// After that, one part in this many of all time.
    one_in: u32,
}

/// At once as much as an event takes that ends its worker twice, and a little more.
const ROOM: Allowance = Allowance { at_once: Duration::from_millis(600), one_in: 20 };
const APP: Allowance = Allowance { at_once: Duration::from_secs(2), one_in: 5 };
/// Rooms and apps that are remembered. The one that failed longest ago is forgotten first.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(4_096).expect("not zero");

/// A room of an app, or the app as a whole. A new version starts without a debt.
type Debtor = (AppName, AppVersion, Option<RoomName>);

/// The time that rooms and apps have wasted.
pub(crate) struct Penalties {
    /// When the wasted time will have been made up for.
    settled_at: LruCache<Debtor, Instant>,
}

impl Penalties {
    pub(crate) fn new() -> Self {
        Self { settled_at: LruCache::new(REMEMBERED) }
    }

    /// Charges a room, or with `None` its whole app, with wasted time: on a processor, and by the clock until now. On a busy machine
    /// the second is longer; it makes up for nothing.
    pub(crate) fn add(
        &mut self,
        (app, version): (&AppName, AppVersion),
        room: Option<&RoomName>,
        time: (Duration, Duration),
    ) {
        self.add_at((app, version), room, time, Instant::now());
    }

    /// How long the room or its app has to rest; `None`: its events may run.
    pub(crate) fn rest(
        &mut self,
        (app, version): (&AppName, AppVersion),
        room: &RoomName,
    ) -> Option<Duration> {
        // Mostly there is nothing to look up.
        if self.settled_at.is_empty() { None } else { self.rest_at((app, version), room, Instant::now()) }
    }

    fn add_at(
        &mut self,
        (app, version): (&AppName, AppVersion),
        room: Option<&RoomName>,
        (time, elapsed): (Duration, Duration),
        now: Instant,
    ) {
        let begun = now.checked_sub(elapsed).unwrap_or(now);
        let allowance = if room.is_some() { ROOM } else { APP };
        let settled_at = self.settled_at.get_or_insert_mut((app.clone(), version, room.cloned()), || begun);
        *settled_at = now.max(*settled_at + elapsed) + time * allowance.one_in;
    }

    fn rest_at(
        &mut self,
        (app, version): (&AppName, AppVersion),
        room: &RoomName,
        now: Instant,
    ) -> Option<Duration> {
        while self.settled_at.peek_lru().is_some_and(|(_, at)| *at <= now) {
            self.settled_at.pop_lru();
        }
        let rests = [(Some(room.clone()), ROOM), (None, APP)].map(|(room, allowance)| {
            let settled_at = self.settled_at.peek(&(app.clone(), version, room)).copied().unwrap_or(now);
            settled_at.saturating_duration_since(now).saturating_sub(allowance.at_once * allowance.one_in)
        });
        rests.into_iter().max().filter(|rest| !rest.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOP: Duration = Duration::from_millis(50);
    const V1: AppVersion = AppVersion(1);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn room_that_keeps_failing_rests_and_the_others_of_its_app_go_on() {
        let (mut penalties, now, app) = (Penalties::new(), Instant::now(), "clock".parse().unwrap());
        let [bad, good] = ["clock:bad", "clock:good"].map(|room| room.parse().unwrap());
        for _ in 0..12 {
            assert_eq!(penalties.rest_at((&app, V1), &bad, now), None);
            penalties.add_at((&app, V1), Some(&bad), (LOOP, Duration::ZERO), now);
        }
        assert_eq!(penalties.rest_at((&app, V1), &bad, now), None, "the allowance is used up, not exceeded");
        penalties.add_at((&app, V1), Some(&bad), (LOOP, Duration::ZERO), now);
        assert_eq!(penalties.rest_at((&app, V1), &bad, now), Some(ms(1_000)));
        assert_eq!(penalties.rest_at((&app, V1), &good, now), None);
        assert_eq!(
            penalties.rest_at((&app, AppVersion(2)), &bad, now),
            None,
            "the new version may be better"
        );
        assert_eq!(penalties.rest_at((&app, V1), &bad, now + ms(999)), Some(ms(1)));
        assert_eq!(penalties.rest_at((&app, V1), &bad, now + ms(1_000)), None);
    }

    #[test]
    fn app_that_keeps_wasting_time_gets_a_fifth_of_the_time_and_others_go_on() {
        let (mut penalties, begun) = (Penalties::new(), Instant::now());
        let (app, other) = ("bad".parse().unwrap(), "good".parse().unwrap());
        let mut wasted = Duration::ZERO;
        for step in 0..60_000_u64 {
            let (now, room) = (begun + ms(step), format!("bad:{step}").parse().unwrap());
            if penalties.rest_at((&app, V1), &room, now).is_none() {
                penalties.add_at((&app, V1), None, (LOOP, Duration::ZERO), now);
                wasted += LOOP;
            }
            assert_eq!(penalties.rest_at((&other, V1), &room, now), None);
        }
        // And what it may waste at once.
        assert!((ms(13_900)..=ms(14_100)).contains(&wasted), "{wasted:?}");
    }

    #[test]
    fn room_rests_as_soon_on_a_machine_that_hardly_lets_it_run() {
        let (mut penalties, mut now, app) = (Penalties::new(), Instant::now(), "a".parse().unwrap());
        let room = "a:1".parse().unwrap();
        for _ in 0..13 {
            assert_eq!(penalties.rest_at((&app, V1), &room, now), None);
            now += ms(2_000);
            penalties.add_at((&app, V1), Some(&room), (LOOP, ms(2_000)), now);
        }
        assert_eq!(penalties.rest_at((&app, V1), &room, now), Some(ms(1_000)));
    }

    #[test]
    fn time_that_was_made_up_for_is_forgotten() {
        let (mut penalties, now, app) = (Penalties::new(), Instant::now(), "a".parse().unwrap());
        let room = "a:1".parse().unwrap();
        penalties.add_at((&app, V1), Some(&room), (LOOP, Duration::ZERO), now);
        penalties.rest_at((&app, V1), &room, now + ms(1_000));
        assert!(penalties.settled_at.is_empty());
    }
}
