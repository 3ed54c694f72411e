//! Syncs of files that run while more is read and written.

use futures_util::StreamExt;
use futures_util::future::{LocalBoxFuture, poll_immediate};
use futures_util::stream::FuturesUnordered;

use crate::error::{About, Result};
use crate::host::File;

#[derive(Default)]
pub(crate) struct Syncs(FuturesUnordered<LocalBoxFuture<'static, Result<()>>>);

impl Syncs {
    /// Begins to make durable what the file has now.
    pub async fn begin(&mut self, path: &str, file: &File) -> Result<()> {
        let (path, sync) = (path.to_owned(), file.sync());
        self.0.push(Box::pin(async move { sync.await.about(&path) }));
        // A sync starts when it is polled.
        self.are_over().await.map(|_| ())
    }

    /// Whether none is under way. An error is one of a sync that has ended.
    pub async fn are_over(&mut self) -> Result<bool> {
        while let Some(Some(ended)) = poll_immediate(self.0.next()).await {
            ended?;
        }
        Ok(self.0.is_empty())
    }

    /// Waits for all of them.
    pub async fn end(&mut self) -> Result<()> {
        while let Some(ended) = self.0.next().await {
            ended?;
        }
        Ok(())
    }
}
