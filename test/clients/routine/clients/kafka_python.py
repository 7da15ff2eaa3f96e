"""kafka-python in the routine."""
import signal
import sys
import threading
from functools import partial

from kafka import KafkaConsumer, KafkaProducer

import lines

CONFIG = {"bootstrap_servers": lines.ADDRS.split(","), "client_id": lines.NAME}


def produce() -> None:
    producer = KafkaProducer(**CONFIG)
    for line in sys.stdin:
        for topic, partition, key, value in lines.records(line):
            sent = producer.send(topic, value=value, key=key, partition=partition)
            sent.add_callback(lambda _, value=value: lines.outcome(value, None)).add_errback(partial(lines.outcome, value))
    producer.close()


def consume(group: str, *topics: str) -> None:
    consumer = KafkaConsumer(*topics, **CONFIG, group_id=group, auto_offset_reset="earliest")

    # If poll times out while the group is joined, kafka-python can drop the assignment. So it waits without end, until a signal.
    def interrupt_at_end() -> None:
        sys.stdin.read()
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    signal.signal(signal.SIGUSR1, lambda *_: sys.exit())
    try:
        lines.in_background(interrupt_at_end)
        for r in consumer:
            lines.received(r.topic, r.partition, r.offset, r.value)
    finally:
        consumer.close()


if lines.MODE == "produce":
    produce()
else:
    consume(*lines.REST)
