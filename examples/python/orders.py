"""Produces to the topic orders, or consumes it in the group billing. docs/applications.md says how to run it."""

import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer


def connection() -> dict[str, str]:
    config = {"bootstrap.servers": os.environ.get("KAFKA_BROKERS", "localhost:9092")}
    if "KAFKA_USER" in os.environ:
        config |= {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": os.environ["KAFKA_CA"],
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": os.environ["KAFKA_USER"],
            "sasl.password": os.environ["KAFKA_PASSWORD"],
        }
    return config


def produce(config: dict[str, str], key: str, value: str) -> None:
    def check(error: KafkaError | None, _record: object) -> None:
        if error:
            raise KafkaException(error)

    producer = Producer(config | {"enable.idempotence": "true", "partitioner": "murmur2_random"})
    producer.produce("orders", key=key, value=value, on_delivery=check)
    producer.flush()  # Raises unless the record is stored.


def consume(config: dict[str, str], stop: threading.Event) -> None:
    consumer = Consumer(config | {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.offset.store": "false"})
    consumer.subscribe(["orders"])
    try:
        while not stop.is_set():
            record = consumer.poll(1)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            print((record.key() or b"").decode(), (record.value() or b"").decode(), flush=True)
            consumer.store_offsets(record)  # Committed within 5 s, and by close.
    finally:
        consumer.close()


def main() -> None:
    match sys.argv[1:]:
        case ["produce", key, value]:
            produce(connection(), key, value)
        case ["consume"]:
            stop = threading.Event()
            for number in signal.SIGINT, signal.SIGTERM:
                signal.signal(number, lambda *_: stop.set())
            consume(connection(), stop)
        case _:
            sys.exit("usage: orders.py produce KEY VALUE | consume")


if __name__ == "__main__":
    main()
