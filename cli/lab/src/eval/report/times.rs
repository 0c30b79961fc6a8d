//! Measures the time of each step of an evaluation, by the clock and in the processor.

use std::fmt;
use std::time::Instant;

use serde::Serialize;

/// The time that a step took.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct ElapsedTime {
    /// The seconds by the clock.
    pub seconds: f64,
    /// The processor seconds of all threads of this process, if the system reports them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_seconds: Option<f64>,
}

/// The time of each step. Without a cluster, nothing is loaded and no slates are requested.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::eval) struct StepTimes {
    pub(in crate::eval) load: Option<ElapsedTime>,
    pub(in crate::eval) learn: ElapsedTime,
    pub(in crate::eval) ask: Option<ElapsedTime>,
}

/// Measures the time since it was started.
pub(in crate::eval) struct Stopwatch {
    began: Instant,
    cpu_seconds: Option<f64>,
}

impl Stopwatch {
    pub(in crate::eval) fn start() -> Self {
        Self { began: Instant::now(), cpu_seconds: cpu_seconds() }
    }

    pub(in crate::eval) fn elapsed(&self) -> ElapsedTime {
        let cpu_seconds = cpu_seconds().zip(self.cpu_seconds).map(|(now, then)| now - then);
        ElapsedTime { seconds: self.began.elapsed().as_secs_f64(), cpu_seconds }
    }
}

impl fmt::Display for ElapsedTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} s", self.seconds)?;
        match self.cpu_seconds {
            Some(cpu) => write!(f, " ({cpu:.0} CPU-s)"),
            None => Ok(()),
        }
    }
}

/// Returns this process's time in user and kernel mode, as Linux reports it.
fn cpu_seconds() -> Option<f64> {
    /// Linux reports ticks of a hundredth of a second to programs, whatever its own ticks are.
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name may contain spaces and brackets. Fields 3 and on follow its last bracket.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut ticks = || fields.next()?.parse::<u32>().ok().map(f64::from);
    Some((ticks()? + ticks()?) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Work takes processor time. Sleep takes only time by the clock.
    #[test]
    #[cfg(target_os = "linux")]
    fn a_stopwatch_knows_work_from_waiting() {
        let watch = Stopwatch::start();
        let before = cpu_seconds().unwrap();
        let mut sum = 0_u64;
        while cpu_seconds().unwrap() < before + 0.1 {
            sum = sum.wrapping_mul(31).wrapping_add(7);
        }
        std::hint::black_box(sum);
        let took = watch.elapsed();
        assert!(took.cpu_seconds.unwrap() > 0.09 && took.seconds > 0.0, "{took}");
    }
}
