"""Applications on librdkafka, at its defaults but for the settings that are given.

    app.py BROKERS BEHAVIOUR NUMBER [SETTING=VALUE ...]
"""

import signal
import sys
import time

from confluent_kafka import Consumer, Producer

brokers, behaviour, number = sys.argv[1], sys.argv[2], float(sys.argv[3])
settings = {"bootstrap.servers": brokers, **dict(s.split("=", 1) for s in sys.argv[4:])}
signal.signal(signal.SIGTERM, lambda *_: sys.exit())


def consume(handle):
    consumer = Consumer({"group.id": "billing", "auto.offset.reset": "earliest", **settings})
    consumer.subscribe(["orders"])
    try:
        while True:
            record = consumer.poll(0.2)
            if record and not record.error():
                handle(consumer, record)
    finally:
        consumer.close()


def process():
    """Takes NUMBER seconds for each record."""
    consume(lambda *_: time.sleep(number))


def commit():
    """Commits after a record if NUMBER seconds have passed since the last commit."""
    due = 0.0

    def handle(consumer, record):
        nonlocal due
        if time.monotonic() >= due:
            consumer.commit(record, asynchronous=False)
            due = time.monotonic() + number

    consume(handle)


def wait():
    """Waits for the acknowledgement after every NUMBER records, and sends at most 2,000 a second."""
    producer = Producer(settings)
    while True:
        for _ in range(int(number)):
            producer.produce("orders", b"x" * 100)
            time.sleep(0.0005)
        producer.flush()


def transact():
    """Sends a record a millisecond, and commits every NUMBER seconds."""
    producer = Producer({"transactional.id": "ledger", **settings})
    producer.init_transactions()
    while True:
        producer.begin_transaction()
        end = time.monotonic() + number
        while True:
            producer.produce("orders", b"x" * 100)
            time.sleep(0.001)
            if time.monotonic() >= end:
                break
        producer.commit_transaction()


def describe():
    """Lists the topics, with a pause of NUMBER seconds."""
    producer = Producer(settings)
    while True:
        producer.list_topics()
        time.sleep(number)


{f.__name__: f for f in (process, commit, wait, transact, describe)}[behaviour]()
