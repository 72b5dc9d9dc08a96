//! A token bucket.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A full bucket holds what its rate brings in this time.
const BURST: Duration = Duration::from_secs(1);

/// How much of something may come in a second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate(NonZeroU32);

impl Rate {
    /// A rate per second; `None` for 0, which means no limit.
    #[must_use]
    pub const fn new(per_second: u32) -> Option<Self> {
        match NonZeroU32::new(per_second) {
            Some(per_second) => Some(Self(per_second)),
            None => None,
        }
    }

    /// How much a second.
    #[must_use]
    pub fn per_second(self) -> u32 {
        self.0.get()
    }

    /// How long the bucket takes to refill by `amount`.
    fn time_of(self, amount: u64) -> Duration {
        let nanos = u128::from(amount) * 1_000_000_000 / u128::from(self.0.get());
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// A rate that a reload of the settings may change.
#[derive(Debug, Default)]
pub struct CurrentRate(AtomicU32);

impl CurrentRate {
    /// `None` means no limit.
    pub fn get(&self) -> Option<Rate> {
        Rate::new(self.0.load(Ordering::Relaxed))
    }

    /// 0 removes the limit.
    pub fn set(&self, per_second: u32) {
        self.0.store(per_second, Ordering::Relaxed);
    }
}

/// A bucket that fills at a rate, up to a second's worth. It is full at the beginning.
///
/// Stored as the time at which it is full again (the generic cell rate algorithm), so a full bucket can be dropped.
///
/// A full bucket also grants more than it can hold, which is then paid off. So a batch larger than a second's worth
/// gets through, and the rate still holds.
#[derive(Debug, Clone, Copy, Default)]
pub struct Bucket {
    full_at: Option<Instant>,
}

impl Bucket {
    /// Takes `amount`.
    ///
    /// # Errors
    /// Not enough. The time after which it would be, if nothing else is taken.
    pub fn take(&mut self, rate: Rate, amount: u64, now: Instant) -> Result<(), Duration> {
        let wait = (self.missing(now) + rate.time_of(amount).min(BURST)).saturating_sub(BURST);
        if wait.is_zero() {
            self.owe(rate, amount, now);
            Ok(())
        } else {
            Err(wait)
        }
    }

    /// Takes `amount` even if there is not enough. The debt is paid off before anything else can be taken.
    pub fn owe(&mut self, rate: Rate, amount: u64, now: Instant) {
        self.full_at = Some(now + self.missing(now) + rate.time_of(amount));
    }

    /// Puts back what was taken for nothing.
    pub fn put_back(&mut self, rate: Rate, amount: u64) {
        self.full_at = self.full_at.and_then(|at| at.checked_sub(rate.time_of(amount)));
    }

    /// How long it takes until its debt is paid off.
    #[must_use]
    pub fn debt(&self, now: Instant) -> Duration {
        self.missing(now).saturating_sub(BURST)
    }

    /// Forgives the debt that would take longer than `debt_max` to pay off.
    pub fn cap_debt(&mut self, debt_max: Duration, now: Instant) {
        self.full_at = self.full_at.map(|at| at.min(now + BURST + debt_max));
    }

    /// Whether it is full.
    #[must_use]
    pub fn is_full(&self, now: Instant) -> bool {
        self.missing(now).is_zero()
    }

    /// How long it takes until it is full.
    fn missing(&self, now: Instant) -> Duration {
        self.full_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now))
    }
}

/// Locks over the buckets, so that different keys seldom contend.
const STRIPES: usize = 16;
/// A map shrinks if less than this fraction of it is used.
const SLACK: usize = 8;

type Stripe<K> = Mutex<HashMap<K, Bucket, RandomState>>;

/// A bucket for each key. Full buckets are dropped, so there is one for each key used within about
/// the last second.
pub struct Buckets<K> {
    hasher: RandomState,
    stripes: [Stripe<K>; STRIPES],
}

impl<K> Default for Buckets<K> {
    fn default() -> Self {
        let hasher = RandomState::new();
        let stripes = std::array::from_fn(|_| Mutex::new(HashMap::with_hasher(hasher.clone())));
        Self { hasher, stripes }
    }
}

impl<K: Hash + Eq + Clone> Buckets<K> {
    /// Takes an amount from a key's bucket.
    ///
    /// # Errors
    /// As [`Bucket::take`].
    pub fn take(&self, key: &K, rate: Rate, amount: u64, now: Instant) -> Result<(), Duration> {
        let mut stripe = self.stripe(key).lock();
        if let Some(bucket) = stripe.get_mut(key) {
            return bucket.take(rate, amount, now);
        }
        let mut bucket = Bucket::default();
        bucket.take(rate, amount, now)?;
        stripe.insert(key.clone(), bucket);
        Ok(())
    }

    /// Puts back what was taken for nothing.
    pub fn put_back(&self, key: &K, rate: Rate, amount: u64) {
        if let Some(bucket) = self.stripe(key).lock().get_mut(key) {
            bucket.put_back(rate, amount);
        }
    }

    /// As [`Bucket::owe`].
    pub fn owe(&self, key: &K, rate: Rate, amount: u64, now: Instant) {
        self.stripe(key).lock().entry(key.clone()).or_default().owe(rate, amount, now);
    }

    /// How long it takes until a key's debt is paid off.
    pub fn debt(&self, key: &K, now: Instant) -> Duration {
        let stripe = self.stripe(key).lock();
        stripe.get(key).map_or(Duration::ZERO, |bucket| bucket.debt(now))
    }

    /// Whether a key's bucket has been full since this time, or since the time of the last sweep if that is later.
    pub fn is_full_since(&self, key: &K, since: Instant) -> bool {
        self.stripe(key).lock().get(key).is_none_or(|bucket| bucket.is_full(since))
    }

    /// Forgets those that are full.
    pub fn sweep(&self, now: Instant) {
        for stripe in &self.stripes {
            let mut stripe = stripe.lock();
            stripe.retain(|_, bucket| !bucket.is_full(now));
            if stripe.capacity() > SLACK * (stripe.len() + SLACK) {
                stripe.shrink_to_fit();
            }
        }
    }

    fn stripe(&self, key: &K) -> &Stripe<K> {
        // The remainder is below the number of stripes.
        &self.stripes[self.hasher.hash_one(key) as usize % STRIPES]
    }

    #[cfg(test)]
    fn kept(&self) -> (usize, usize) {
        let sizes = self.stripes.iter().map(|stripe| {
            let stripe = stripe.lock();
            (stripe.len(), stripe.capacity())
        });
        sizes.fold((0, 0), |(len, capacity), (l, c)| (len + l, capacity + c))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate(per_second: u32) -> Rate {
        Rate::new(per_second).unwrap()
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn full_bucket_gives_a_seconds_worth_at_once_and_then_what_comes() {
        let (mut bucket, begun) = (Bucket::default(), Instant::now());
        for _ in 0..10 {
            assert_eq!(bucket.take(rate(10), 1, begun), Ok(()));
        }
        assert_eq!(bucket.take(rate(10), 1, begun), Err(ms(100)));
        assert_eq!(bucket.take(rate(10), 3, begun), Err(ms(300)));
        assert_eq!(bucket.take(rate(10), 1, begun + ms(99)), Err(ms(1)));
        assert_eq!(bucket.take(rate(10), 1, begun + ms(100)), Ok(()));
        assert_eq!(bucket.take(rate(10), 1, begun + ms(100)), Err(ms(100)));
        // Refusals cost nothing.
        assert_eq!(bucket.take(rate(10), 10, begun + ms(1_100)), Ok(()));
    }

    #[test]
    fn whatever_is_asked_for_the_rate_holds_within_a_tenth() {
        for (amount, every_us) in [(1, 500), (1, 7_919), (7, 1_000), (250, 10_000)] {
            let (mut bucket, begun) = (Bucket::default(), Instant::now());
            let mut given = 0;
            let seconds = 60;
            for step in 0..seconds * 1_000_000 / every_us {
                let now = begun + Duration::from_micros(step * every_us);
                given += if bucket.take(rate(100), amount, now).is_ok() { amount } else { 0 };
            }
            // And the burst that it had at the beginning.
            let expected = 100 * (seconds + 1);
            assert!((given as f64 / expected as f64 - 1.0).abs() < 0.1, "{amount}: {given} of {expected}");
        }
    }

    #[test]
    fn more_than_it_holds_is_given_to_who_finds_it_full_and_paid_off_afterwards() {
        let (mut bucket, begun) = (Bucket::default(), Instant::now());
        assert_eq!(bucket.take(rate(100), 1_000, begun), Ok(()));
        assert_eq!(bucket.take(rate(100), 1, begun), Err(ms(9_010)));
        assert_eq!(bucket.take(rate(100), 1, begun + ms(9_010)), Ok(()));
        assert_eq!(bucket.take(rate(100), 1_000, begun + ms(10_000)), Err(ms(10)));
        assert_eq!(bucket.take(rate(100), 1_000, begun + ms(10_010)), Ok(()));
    }

    #[test]
    fn what_is_owed_is_paid_off_before_more_can_be_taken() {
        let (mut bucket, begun) = (Bucket::default(), Instant::now());
        bucket.take(rate(10), 9, begun).unwrap();
        bucket.owe(rate(10), 6, begun);
        assert_eq!(bucket.take(rate(10), 1, begun), Err(ms(600)));
        assert_eq!(bucket.take(rate(10), 1, begun + ms(600)), Ok(()));
    }

    #[test]
    fn what_is_put_back_can_be_taken_again() {
        let (mut bucket, now) = (Bucket::default(), Instant::now());
        bucket.take(rate(10), 10, now).unwrap();
        bucket.put_back(rate(10), 4);
        assert_eq!(bucket.take(rate(10), 5, now), Err(ms(100)));
        assert_eq!(bucket.take(rate(10), 4, now), Ok(()));
    }

    #[test]
    fn bucket_is_full_again_when_all_that_was_taken_has_come_back() {
        let (mut bucket, now) = (Bucket::default(), Instant::now());
        assert!(bucket.is_full(now));
        bucket.take(rate(10), 5, now).unwrap();
        assert!(!bucket.is_full(now + ms(499)));
        assert!(bucket.is_full(now + ms(500)));
    }

    #[test]
    fn rate_of_zero_is_none() {
        assert_eq!(Rate::new(0), None);
    }

    #[test]
    fn each_key_has_a_bucket_of_its_own() {
        let (buckets, now) = (Buckets::default(), Instant::now());
        for key in 0..100 {
            assert_eq!(buckets.take(&key, rate(2), 2, now), Ok(()));
        }
        assert!((0..100).all(|key| buckets.take(&key, rate(2), 1, now).is_err()));
        buckets.put_back(&7, rate(2), 1);
        assert_eq!(
            (0..100).filter(|key| buckets.take(key, rate(2), 1, now).is_ok()).collect::<Vec<_>>(),
            [7]
        );
    }

    #[test]
    fn bucket_that_is_not_full_outlives_a_sweep() {
        let (buckets, now) = (Buckets::default(), Instant::now());
        buckets.take(&1, rate(10), 10, now).unwrap();
        buckets.sweep(now + Duration::from_millis(500));
        assert!(buckets.take(&1, rate(10), 6, now + Duration::from_millis(500)).is_err());
        buckets.sweep(now + Duration::from_secs(1));
        assert_eq!(buckets.kept().0, 0);
    }

    #[test]
    fn million_keys_that_pass_through_leave_nothing_behind() {
        let buckets = Buckets::default();
        let begun = Instant::now();
        let at = |key: u64| begun + Duration::from_micros(10 * key);
        for key in 0..1_000_000 {
            buckets.take(&key, rate(100), 1, at(key)).unwrap();
            if key % 100_000 == 99_999 {
                buckets.sweep(at(key));
                let (len, capacity) = buckets.kept();
                // Each is full again after 10 ms, in which a thousand others come.
                assert!(len <= 1_000 && capacity <= 20_000, "{len} of {capacity} at {key}");
            }
        }
        buckets.sweep(at(1_001_000));
        let (len, capacity) = buckets.kept();
        assert!(len == 0 && capacity <= STRIPES * SLACK * SLACK, "{len} of {capacity}");
    }
}
