"""kafka-python 1.4 as an old client; old/doc.go says what it reads and prints. API_VERSION, such as 0.10.1, sets api_version."""
import logging
import os
import sys
import threading
from typing import Any

from kafka.consumer import KafkaConsumer
from kafka.errors import KafkaError
from kafka.producer import KafkaProducer

ADDRS, NAME, *TOPICS = sys.argv[1:]
# From api_version 0.11 on, kafka-python 1.4 gets whole batches, and hands the markers of transactions out as records with these keys.
MARKERS = () if "API_VERSION" in os.environ else (b"\0\0\0\0", b"\0\0\0\1")
CONFIG: dict[str, Any] = {"bootstrap_servers": ADDRS.split(","), "client_id": NAME}
if "API_VERSION" in os.environ:
    CONFIG["api_version"] = tuple(int(part) for part in os.environ["API_VERSION"].split("."))
else:
    CONFIG["api_version_auto_timeout_ms"] = 60_000  # The default of two seconds is too short for a busy machine.


def say(line: str) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())  # One write keeps the lines of two threads apart.


def consume(ended: threading.Event) -> None:
    consumer = KafkaConsumer(*TOPICS, group_id=NAME, auto_offset_reset="earliest", auto_commit_interval_ms=500, **CONFIG)
    while not ended.is_set():
        for records in consumer.poll(200).values():
            for r in records:
                if r.key not in MARKERS:
                    say(f"record {r.topic} {r.partition} {r.offset} {r.key.decode()} {r.value.decode()}")
    consumer.close()


def produce(ended: threading.Event) -> None:
    producers = {codec: KafkaProducer(acks="all", linger_ms=10, compression_type=None if codec == "none" else codec, **CONFIG)
                 for codec in ("none", "gzip", "snappy", "lz4")}
    for line in sys.stdin:
        topic, partition, codec, *words = line.split()
        try:
            sent = [producers[codec].send(topic, key=key.encode(), value=value.encode(), partition=int(partition))
                    for key, value in zip(words[::2], words[1::2])]
            for result in sent:
                result.get()
            say("ok")
        except KafkaError as error:
            say(f"failed {error!r}")
    for producer in producers.values():
        producer.close()
    ended.set()


def die(failure: threading.ExceptHookArgs) -> None:
    logging.critical("a thread has failed", exc_info=failure.exc_value)
    os._exit(1)


def main() -> None:
    logging.basicConfig(level=logging.WARNING)
    threading.excepthook = die
    ended = threading.Event()
    threading.Thread(target=produce, args=(ended,), daemon=True).start()
    consume(ended)


main()
