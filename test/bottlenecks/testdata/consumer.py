"""A consumer on librdkafka, at its defaults but for the settings that are given. Consumer.java takes the same arguments.

    consumer.py BROKERS GROUP TOPIC [SETTING=VALUE ...]

app.work is the seconds that a record takes, and app.poison=PARTITION:OFFSET names a record that is retried for ever. With app.commit
the application itself commits the records that it has processed, every so many seconds. With app.assign it takes so many partitions
without joining the group. It prints "skipped N" when it passes over offsets.
"""

import signal
import sys
import time

from confluent_kafka import Consumer, TopicPartition

brokers, group, topic = sys.argv[1:4]
settings = {"bootstrap.servers": brokers, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.offset.store": "false"}
settings.update(s.split("=", 1) for s in sys.argv[4:])
work, period = float(settings.pop("app.work", 0)), float(settings.pop("app.commit", 0))
poison, assign = settings.pop("app.poison", ""), int(settings.pop("app.assign", 0))
if period:
    settings["enable.auto.commit"] = "false"
signal.signal(signal.SIGTERM, lambda *_: sys.exit())

consumer = Consumer(settings)
if assign:
    consumer.assign([TopicPartition(topic, p) for p in range(assign)])
else:
    consumer.subscribe([topic])

positions, uncommitted, due = {}, {}, time.monotonic() + period
try:
    while True:
        if period and time.monotonic() >= due:
            if uncommitted:
                consumer.commit(offsets=[TopicPartition(topic, p, o) for p, o in uncommitted.items()], asynchronous=False)
            uncommitted, due = {}, time.monotonic() + period

        record = consumer.poll(0.2)
        if record is None or record.error():
            continue
        partition, offset = record.partition(), record.offset()
        if f"{partition}:{offset}" == poison:
            consumer.pause([TopicPartition(topic, partition)])
            continue

        if offset > positions.get(partition, offset):
            print("skipped", offset - positions[partition], flush=True)
        time.sleep(work)
        positions[partition] = uncommitted[partition] = offset + 1
        consumer.store_offsets(record)
finally:
    consumer.close()
