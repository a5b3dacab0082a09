//! The clients of a day with a lagging copy.

use super::{Client, transactions::Attempt};
use crate::{
    synchronous::{
        history::{LOG, OUTPUT},
        script::{Counter, TRANSACTIONS, part_of},
    },
    sys,
};
use pointsman_sandbox::client::batch::Stamp;
use std::time::Duration;
use tokio::time::sleep;

impl Client {
    /// Enough for the offsets of all transactions.
    pub(in super::super) async fn write_input(mut self) {
        for step in 0..6 {
            self.write(LOG, Stamp::NONE, step, false).await;
        }
    }

    /// Plain records in the partitions of the transactions.
    pub(in super::super) async fn write_beside(mut self) {
        let producer = self.producer().await.unwrap_or(Stamp::NONE);
        self.write(OUTPUT, producer, 0, false).await;
    }

    /// Transaction `n` commits the offset `n`. After the failover it looks up its group's offset.
    pub(in super::super) async fn count_until(mut self, counter: Counter, loss: Duration) {
        let mut next = self.producer().await.ok();
        for number in (1..=TRANSACTIONS.cast_signed()).take_while(|_| sys::now() < loss) {
            let Some(producer) = next else { break };
            let mut attempt = Attempt::new(producer, counter.is_version_2, number);
            let result = self.count(&mut attempt, counter.longest).await;
            next = result.inspect_err(|code| self.note_failure(&attempt, *code)).ok();
        }
        while !self.history.notes().has_loss {
            sleep(counter.longest).await;
        }
        // A failed transaction would hide later ones from the judge until its time-out.
        let _ = self.producer().await;
        self.look_up().await;
    }

    async fn count(&mut self, attempt: &mut Attempt, longest: Duration) -> Result<Stamp, i16> {
        self.flush(attempt).await?;
        self.send_offset(attempt, attempt.number.into()).await?;
        sleep(part_of(longest, &mut self.rng)).await;
        self.end(attempt).await
    }
}
