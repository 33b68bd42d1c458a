//! Awaits many futures at once, without compiling the machinery for each kind of future (docs/dev/contributing.md).

use std::cell::RefCell;

use futures_util::future::{self, LocalBoxFuture};

/// As [`future::join_all`], for a caller that need not be `Send`.
pub(crate) async fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let outputs = &RefCell::new(Vec::new());
    let mut erased: Vec<LocalBoxFuture<'_, ()>> = Vec::new();
    for (at, future) in futures.into_iter().enumerate() {
        outputs.borrow_mut().push(None);
        erased.push(Box::pin(async move {
            let output = future.await;
            outputs.borrow_mut()[at] = Some(output);
        }));
    }
    future::join_all(erased).await;
    outputs.take().into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use tokio::sync::Barrier;

    use super::*;

    /// The last future passes the barrier first, and none passes it alone.
    #[tokio::test]
    async fn all_run_at_once_and_keep_their_order() {
        let barrier = Barrier::new(3);
        let passed = join_all((0..3).map(async |number| (number, barrier.wait().await.is_leader()))).await;
        assert_eq!(passed, [(0, false), (1, false), (2, true)]);
    }
}
