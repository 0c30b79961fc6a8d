//! Waits for many futures at once.

use futures::future::BoxFuture;

/// Runs the futures concurrently, and returns their outputs in order.
///
/// [`futures::future::join_all`] compiles its scheduler for each type of future. Here all callers share one.
pub(crate) fn join_all<'a, F>(futures: impl IntoIterator<Item = F>) -> BoxFuture<'a, Vec<F::Output>>
where
    F: Future<Output: Send + 'a> + Send + 'a,
{
    let mut boxed: Vec<BoxFuture<'a, F::Output>> = Vec::new();
    for future in futures {
        boxed.push(Box::pin(future));
    }
    Box::pin(join_boxed(boxed))
}

async fn join_boxed<T: Send>(futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut outputs = Vec::new();
    outputs.resize_with(futures.len(), || None);
    let mut erased: Vec<BoxFuture<'_, ()>> = Vec::new();
    for (future, output) in futures.into_iter().zip(&mut outputs) {
        erased.push(Box::pin(async move { *output = Some(future.await) }));
    }
    futures::future::join_all(erased).await;
    outputs.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn futures_wait_together_and_keep_their_order() {
        let began = Instant::now();
        let waits = [3, 1, 2].map(|seconds| async move {
            sleep(Duration::from_secs(seconds)).await;
            seconds
        });
        assert_eq!(join_all(waits).await, [3, 1, 2]);
        assert_eq!(began.elapsed().as_secs(), 3);
    }
}
