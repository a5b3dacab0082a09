"""An idempotent producer at a fixed rate. See bench/replication/partitions.rs for its notes."""

import json
import os
import time
from collections import defaultdict
from functools import partial

from confluent_kafka import KafkaError, Message, Producer

from lines import Spec, emit, error, finish, stop_signal

VALUE_BYTES = 1000
POLL_EVERY = 100


def main() -> None:
    spec, stop = Spec(), stop_signal()
    rate, value = round(1 / spec.interval), os.urandom(VALUE_BYTES)
    pending: defaultdict[int, list[int]] = defaultdict(list)

    def delivered(second: int, late: float, problem: KafkaError | None, message: Message) -> None:
        if problem is not None:
            error(problem, problem.fatal())
            return
        pending[second].append(round((late + (message.latency() or 0)) * 1e6))
        # A line for each record would take as much CPU time as the brokers.
        if len(pending[second]) == rate:
            emit("note", msg=json.dumps([second, pending.pop(second)]))

    # The queue has no limit on records, so that a stall does not lower the rate.
    settings = {"enable.idempotence": True, "queue.buffering.max.messages": 0}
    producer = Producer({"bootstrap.servers": spec.bootstrap, **settings})
    emit("note", msg="started")
    start = time.monotonic()
    # poll() rounds down to whole milliseconds, and would spin through the last one.
    for seq in spec.numbered(stop, lambda seconds: producer.poll(seconds + 0.001)):
        late = max(0.0, time.monotonic() - start - seq * spec.interval)
        producer.produce(spec.topic, value, str(seq), on_delivery=partial(delivered, seq // rate, late))
        if seq % POLL_EVERY == 0:
            producer.poll(0)
    producer.flush(spec.flush)
    finish()


main()
