"""The members of one group, a thread each. See drill/mesh/groups.rs for its settings and notes."""

import os
import threading

from confluent_kafka import Consumer, TopicPartition

from lines import Spec, emit, error, finish, stop_signal


class Member(threading.Thread):
    def __init__(self, spec: Spec, number: int) -> None:
        super().__init__()
        self.spec = spec
        self.number = number
        self.running = True
        self.start()

    def note(self, verb: str, partitions: list[TopicPartition]) -> None:
        for p in partitions:
            emit("note", msg=f"{verb} {self.number} {p.topic}-{p.partition}")

    def run(self) -> None:
        settings = {key: value for key, value in self.spec.settings.items() if not key.startswith("drill.")}
        settings["bootstrap.servers"] = self.spec.bootstrap
        settings["group.id"] = self.spec.group
        settings["auto.offset.reset"] = "earliest"
        if self.number % 2 == 1:
            settings["group.instance.id"] = f"static-{self.number}"
        consumer = Consumer(settings)
        consumer.subscribe(
            self.spec.topic.split(","),
            on_assign=lambda _, partitions: self.note("owns", partitions),
            on_revoke=lambda _, partitions: self.note("releases", partitions),
        )
        while self.running:
            message = consumer.poll(0.2)
            if message is None:
                continue
            if (problem := message.error()) is not None:
                error(problem, problem.fatal())
            else:
                emit("rec", p=message.partition(), o=message.offset(), v=(message.value() or b"").decode())
        self.note("releases", consumer.assignment())
        consumer.close()


def main() -> None:
    spec, stop = Spec(), stop_signal()
    members = [Member(spec, number) for number in range(int(spec.settings["drill.members"]))]
    turn = 0
    while not stop.wait(3):
        if os.path.exists(spec.settings["drill.churn_file"]):
            emit("note", msg=f"stopping {turn}")
            members[turn].running = False
            members[turn].join()
            stop.wait(1)
            members[turn] = Member(spec, turn)
            emit("note", msg=f"restarted {turn}")
            turn = (turn + 1) % len(members)
    for member in members:
        member.running = False
    for member in members:
        member.join()
    finish()


main()
