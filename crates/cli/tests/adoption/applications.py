"""The applications of the guides' tests, on librdkafka, and the judge of what they read.

Each line of input names a method of `Orders` and its arguments. The answer is one line, which begins with "ok" unless it failed.
"""

import itertools
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition, admin
from confluent_kafka.cimpl import NewTopic

LIMIT = 180
PACE = 0.4
PARTITIONS = range(2)
TABLE = "prices"
SETTINGS: dict[str, dict[str, str]] = {
    "clicks": {},
    "orders": {},
    "payments": {},
    TABLE: {"cleanup.policy": "compact", "segment.ms": "10000", "min.cleanable.dirty.ratio": "0.01"},
}
GROUPS = {"audit": ["payments"], "billing": ["payments"], "catalog": [TABLE], "shipping": ["clicks", "orders"]}
ACLS = [
    "ALLOW billing READ TOPIC *",
    "ALLOW billing WRITE TOPIC *",
    "ALLOW billing READ GROUP *",
    "ALLOW billing WRITE TRANSACTIONAL_ID payments",
    "ALLOW eve READ TOPIC *",
    "ALLOW eve READ GROUP *",
    "DENY eve READ TOPIC payments",
]

Record = tuple[bytes | None, bytes | None]

# What was acknowledged and not aborted, by topic.
written: dict[str, list[Record]] = {topic: [] for topic in SETTINGS}
# What each group has got, over all its restarts.
received: dict[tuple[str, str], list[Record]] = {(group, topic): [] for group in GROUPS for topic in GROUPS[group]}
numbers = {topic: itertools.count() for topic in SETTINGS}
failures: list[str] = []


def login(address: str, user: str = "billing") -> dict[str, Any]:
    return {
        "bootstrap.servers": address,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": "certs/ca.pem",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": "SECRET",
        "reconnect.backoff.max.ms": 1000,
        "log_level": 2,
    }


def until(lacking: Callable[[], object]) -> None:
    """Polls until nothing is lacking."""
    deadline = time.monotonic() + LIMIT
    while found := lacking():
        assert not failures, failures
        assert time.monotonic() < deadline, f"not within {LIMIT} s: {found}"
        time.sleep(PACE)


def complete(futures: dict[Any, Future[Any]]) -> list[Any]:
    return [future.result(LIMIT) for future in futures.values()]


def send(producer: Producer, topic: str, records: list[Record]) -> None:
    """Writes one record to each partition."""
    errors: list[KafkaError | None] = []
    for partition, (key, value) in enumerate(records):
        producer.produce(topic, value, key, partition, on_delivery=lambda error, _: errors.append(error))
    producer.flush(LIMIT)
    assert errors == [None] * len(records), errors


def record(topic: str, partition: int, number: int) -> Record:
    """Of three keys in the table, one stays, one is overwritten, and one is deleted five records later."""
    key, value = number, b"%d" % number
    if topic == TABLE and number % 6 == 1:
        return b"%d-%d" % (partition, number - 5), None
    if topic == TABLE and number % 6 > 2:
        key = -1
    return b"%d-%d" % (partition, key), value


def write(topic: str, address: str, stop: threading.Event) -> None:
    is_transactional = topic == "payments"
    own = {"transactional.id": topic} if is_transactional else {}
    producer = Producer({**login(address), **own, "enable.idempotence": topic != "clicks"})
    if is_transactional:
        producer.init_transactions(LIMIT)
    while not stop.wait(PACE):
        number = next(numbers[topic])
        records = [record(topic, partition, number) for partition in PARTITIONS]
        if is_transactional:
            producer.begin_transaction()
        send(producer, topic, records)
        if is_transactional and number % 3 == 1:
            producer.abort_transaction(LIMIT)
            continue
        if is_transactional:
            producer.commit_transaction(LIMIT)
        written[topic] += records


def consume(group: str, address: str, stop: threading.Event) -> None:
    # After its first start, a lost or invalid commit must not be hidden by a reset.
    reset = "error" if received[group, GROUPS[group][0]] else "earliest"
    # Only processed records count. librdkafka's own store also moves at transaction markers.
    own = {"group.id": group, "client.id": group, "auto.offset.reset": reset, "enable.auto.offset.store": False}
    consumer = Consumer({**login(address), **own})
    consumer.subscribe(GROUPS[group])
    while not stop.is_set():
        if (message := consumer.poll(PACE)) is None:
            continue
        if error := message.error():
            assert error.code() != KafkaError._AUTO_OFFSET_RESET, error
        else:
            received[group, str(message.topic())].append((message.key(), message.value()))
            consumer.store_offsets(message)
    consumer.close()


def read_all(settings: dict[str, Any], topic: str) -> list[Record]:
    """What a new application gets. It neither joins nor commits."""
    consumer = Consumer({**settings, "group.id": "new", "enable.auto.commit": False, "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in PARTITIONS])
    records: list[Record] = []
    ended: set[int | None] = set()
    try:
        while len(ended) < len(PARTITIONS):
            message = consumer.poll(LIMIT)
            assert message is not None, f"{topic} cannot be read"
            if (error := message.error()) is None:
                records.append((message.key(), message.value()))
            elif error.code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
            else:
                raise KafkaException(error)
    finally:
        consumer.close()
    return records


def table(records: Iterable[Record]) -> set[Record]:
    return {(key, value) for key, value in dict(records).items() if value is not None}


def missing(topic: str, count: int, got: list[Record]) -> list[Record]:
    """Those of the first `count` records that are still current, and that a reader lacks."""
    return sorted(set(written[topic][:count]) & table(written[topic][:]) - set(got[:]))[:10]


def repeats(got: list[Record]) -> int:
    return len(got) - len(set(got))


class Orders:
    """A writer has the name of its topic, and a reader that of its group."""

    def __init__(self) -> None:
        self.running: dict[str, tuple[threading.Thread, threading.Event]] = {}

    def add_users(self, address: str, *users: str) -> None:
        client = admin.AdminClient({"bootstrap.servers": address})
        scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
        for user in users:
            complete(client.alter_user_scram_credentials([admin.UserScramCredentialUpsertion(user, scram, b"SECRET")]))

    def furnish(self, address: str) -> None:
        self.add_users(address, "billing", "eve")
        client = admin.AdminClient({"bootstrap.servers": address})
        for permission, user, operation, kind, name in map(str.split, ACLS):
            complete(client.create_acls([admin.AclBinding(kind, name, "LITERAL", f"User:{user}", "*", operation, permission)]))
        complete(client.create_topics([NewTopic(topic, len(PARTITIONS), 1, config=own) for topic, own in SETTINGS.items()]))
        producer = Producer({"bootstrap.servers": address})
        for _ in range(7):
            send(producer, "orders", [(b"expired", b"")])
        complete(client.delete_records([TopicPartition("orders", 0, 7)]))

    def start(self, address: str, *names: str) -> None:
        """Those that run are restarted."""
        self.stop(*names)
        for name in names:
            stop = threading.Event()
            thread = threading.Thread(None, consume if name in GROUPS else write, name, (name, address, stop), daemon=True)
            self.running[name] = thread, stop
            thread.start()

    def stop(self, *names: str) -> None:
        for thread, stop in [self.running.pop(name) for name in names if name in self.running]:
            stop.set()
            thread.join(LIMIT)
            assert not thread.is_alive(), f"{thread.name} does not stop"

    def await_writes(self) -> None:
        goals = {topic: len(written[topic]) + 3 * len(PARTITIONS) for topic in written if topic in self.running}
        until(lambda: [f"{topic} takes no writes" for topic, goal in goals.items() if len(written[topic]) < goal])

    def advance(self) -> None:
        """Running writers write more, and running groups get everything up to there."""
        self.await_writes()
        goals = {(group, topic): len(written[topic]) for group, topic in received if group in self.running}
        until(lambda: {key: found for key, goal in goals.items() if (found := missing(key[1], goal, received[key]))})

    def await_compaction(self, address: str) -> None:
        until(lambda: {record(TABLE, partition, 3) for partition in PARTITIONS} & set(read_all(login(address), TABLE)))

    def await_copy(self, address: str) -> None:
        def lacking(topic: str) -> set[Record]:
            return table(written[topic]) ^ table(read_all({"bootstrap.servers": address}, topic))

        until(lambda: list(filter(lacking, written)))

    def assert_denied(self, *addresses: str) -> None:
        for address in addresses:
            assert read_all(login(address, "eve"), "clicks"), f"eve gets no clicks at {address}"
            try:
                read_all(login(address, "eve"), "payments")
            except KafkaException as refusal:
                assert refusal.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED, refusal
            else:
                raise AssertionError(f"eve reads payments at {address}")

    def assert_no_remains(self, address: str) -> None:
        client = admin.AdminClient({"bootstrap.servers": address})
        until(lambda: [topic for topic in client.list_topics(timeout=LIMIT).topics if "pointsman" in topic])
        for topic, expected in SETTINGS.items():
            [settings] = complete(client.describe_configs([admin.ConfigResource("topic", topic)]))
            source = admin.ConfigSource.DYNAMIC_TOPIC_CONFIG.value
            own = {name: setting.value for name, setting in settings.items() if setting.source == source}
            # Kafka 4 limits what 3.9 accepted, so `leave finish` keeps this override.
            own.pop("message.timestamp.after.max.ms", None)
            assert own == expected, f"{topic} has the overrides {own}"

    def assert_no_repeats(self, group: str) -> None:
        assert not any(repeats(received[group, topic]) for topic in GROUPS[group]), f"{group} has got records twice"

    def judge(self, address: str) -> str:
        """Needs stopped writers. Fillers and aborted records count as foreign."""
        readers = received | {("new", topic): read_all(login(address), topic) for topic in written}
        until(lambda: {key: wrong for key, got in readers.items() if (wrong := table(got[:]) ^ table(written[key[1]]))})
        for (reader, topic), got in readers.items():
            assert not (foreign := set(got) - set(written[topic])), f"{reader} has got {foreign} from {topic}"
            assert reader != "new" or topic == "clicks" or not repeats(got), f"{topic} has records twice"
        return "; ".join(f"{'/'.join(key)}: {len(got)} records, {repeats(got)} repeated" for key, got in readers.items())


def main() -> None:
    threading.excepthook = lambda failed: failures.append(f"{failed.thread}: {failed.exc_value!r}")
    orders = Orders()
    for name, *arguments in map(str.split, sys.stdin):
        try:
            answer = getattr(orders, name)(*arguments)
            assert not failures, failures
            print("ok", answer or "done", flush=True)
        except Exception as error:
            print(repr(error), flush=True)


if __name__ == "__main__":
    main()
