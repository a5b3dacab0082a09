//! The clients of a day with a lagging copy.

use super::{Client, LOG, OUTPUT, TRANSACTIONS, lasting::Attempt};
use crate::sys;
use pointsman_sandbox::client::batch::Stamp;
use std::time::Duration;
use tokio::time::sleep;

impl Client {
    /// Enough for the offsets of all transactions.
    pub(in super::super) async fn write_input(mut self) {
        for step in 0..6 {
            self.write(LOG, Stamp::NONE, step).await;
        }
    }

    /// Plain records in the partitions of the transactions.
    pub(in super::super) async fn write_beside(mut self) {
        self.name = "Neighbour".into();
        let producer = self.producer(None).await.unwrap_or(Stamp::NONE);
        self.write(OUTPUT, producer, 0).await;
    }

    /// Transaction `n` commits the offset `n`. Returns the group, and its offset after the failover.
    pub(in super::super) async fn count_until(
        mut self,
        client: usize,
        longest: Duration,
        loss: Duration,
    ) -> (String, Option<i64>) {
        let (name, is_version_2) = (format!("Counting{client}"), self.rng.chance(50));
        self.name.clone_from(&name);
        let mut next = self.producer(Some(&name)).await;
        for number in (1..=TRANSACTIONS.cast_signed()).take_while(|_| sys::now() < loss) {
            let Ok(producer) = next else { break };
            next = self.count(&Attempt::new(producer, is_version_2, number), number, longest).await;
        }
        while !self.history.told().is_lost {
            sleep(longest).await;
        }
        // A failed transaction would hide later ones from the judge until its time-out.
        let _ = self.producer(Some(&name)).await;
        (name, self.fetch_commit().await)
    }

    async fn count(&mut self, attempt: &Attempt, number: i32, longest: Duration) -> Result<Stamp, i16> {
        let value = format!("{}#{number}", self.name);
        self.history.told().uncommitted.insert(value.clone());
        let written = self.flush(attempt).await?;
        self.send_offset(attempt, number.into()).await?;
        sleep(longest / 1_000 * u32::try_from(self.rng.below(1_000)).unwrap_or(0)).await;
        let (commits, is_continued) = (self.rng.chance(80), self.history.told().is_lost);
        self.history.told().uncommitted.retain(|known| !commits || *known != value);
        let next = self.end(attempt, commits).await?;
        if commits {
            self.note_written(OUTPUT, &written, number);
            self.history
                .told()
                .records
                .extend(is_continued.then(|| ("continued", (OUTPUT.into(), 0, 0), value)));
        }
        Ok(next)
    }
}
