//! The quota of each API key. A key that asks too fast waits for its turn, and takes no place at the nodes meanwhile.

use std::collections::HashMap;
use std::time::Duration;

use bailiwick_auth::KeyUse;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A key that was quiet may use the quota of this time at once.
const BURST_TIME: Duration = Duration::from_secs(1);

/// Refuses a batch that the key's quota could not serve in time. It would use the quota up, and get no answer.
pub(crate) fn check_batch_size(
    key: &KeyUse,
    requests: usize,
    request_timeout: Duration,
) -> Result<(), Failure> {
    let KeyUse { name, quota, .. } = key;
    let most = ((BURST_TIME + request_timeout) * *quota).as_secs();
    if requests as u64 <= most {
        return Ok(());
    }
    let message = format!(
        "the rate limit of the key `{name}` allows {most} requests within this batch's time; send fewer, or create a key with a larger `--quota`"
    );
    Err(Failure { field: Some("requests".into()), ..Failure::new(ErrorKind::Invalid, message) })
}

/// The time up to which each key has used its quota, by the key's name.
#[derive(Default)]
pub(crate) struct KeyQuotas(Mutex<HashMap<String, Instant>>);

impl KeyQuotas {
    /// Waits until the key may ask for `count` more lists. Fails at once if that is later than `deadline`.
    pub(crate) async fn wait_for_turn(
        &self,
        key: &KeyUse,
        count: u32,
        deadline: Instant,
    ) -> Result<(), Failure> {
        let wait = self.reserve_turn(key, count, deadline)?;
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    fn reserve_turn(
        &self,
        key: &KeyUse,
        count: u32,
        deadline: Instant,
    ) -> Result<Duration, Failure> {
        let now = Instant::now();
        let mut used = self.0.lock();
        let until = used.entry(key.name.clone()).or_insert(now);
        let wait = until.saturating_duration_since(now + BURST_TIME);
        if !wait.is_zero() && now + wait > deadline {
            let KeyUse { name, quota, .. } = key;
            let message =
                format!("the key `{name}` is over its rate limit of {quota} requests a second");
            return Err(Failure::new(ErrorKind::Overloaded, message).with_retry_after(wait));
        }
        *until = now.max(*until) + Duration::from_secs(count.into()) / key.quota.max(1);
        Ok(wait)
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_auth::KeyMode;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_waits_and_is_then_refused_while_another_key_goes_on() {
        let quotas = KeyQuotas::default();
        let began = Instant::now();
        let [greedy, modest] = ["greedy", "modest"].map(|name| KeyUse {
            domain: "eu".parse().unwrap(),
            name: name.into(),
            quota: 100,
            mode: KeyMode::Alone,
            can_correct_facts: false,
        });
        let reserve = |key| quotas.reserve_turn(key, 1, Instant::now() + Duration::from_secs(1));
        let waits: Vec<_> = (0..500).map_while(|_| reserve(&greedy).ok()).collect();
        assert_eq!(
            (waits.len(), waits[100], waits[150]),
            (201, Duration::ZERO, Duration::from_millis(500))
        );
        assert_eq!(reserve(&modest), Ok(Duration::ZERO));
        quotas.wait_for_turn(&greedy, 1, began + Duration::from_secs(5)).await.unwrap();
        assert_eq!(began.elapsed(), Duration::from_millis(1010));
        let fits = |lists| check_batch_size(&modest, lists, Duration::from_secs(2)).is_ok();
        assert_eq!([300, 301].map(fits), [true, false]);
    }
}
