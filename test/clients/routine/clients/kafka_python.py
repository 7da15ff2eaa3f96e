"""kafka-python in the routine."""
import sys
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
    running = lines.in_background(sys.stdin.read)
    while running():
        for records in consumer.poll(500).values():
            for r in records:
                lines.received(r.topic, r.partition, r.offset, r.value)
    consumer.close()


if lines.MODE == "produce":
    produce()
else:
    consume(*lines.REST)
