"""confluent-kafka (librdkafka) in the routine."""
import sys

from confluent_kafka import Consumer, Producer

import lines

CONFIG = {"bootstrap.servers": lines.ADDRS, "client.id": lines.NAME}


def produce() -> None:
    producer = Producer({**CONFIG, "enable.idempotence": lines.IDEMPOTENT})

    def send() -> None:
        for line in sys.stdin:
            for topic, partition, key, value in lines.records(line):
                producer.produce(topic, value, key, partition, on_delivery=lambda error, m: lines.outcome(m.value(), error))

    sending = lines.in_background(send)
    while sending():
        producer.poll(0.5)


def consume(group: str, *topics: str) -> None:
    consumer = Consumer({**CONFIG, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(list(topics))
    running = lines.in_background(sys.stdin.read)
    while running():
        m = consumer.poll(0.5)
        if m is None:
            continue
        if m.error():
            print(m.error(), file=sys.stderr)
        else:
            lines.received(m.topic(), m.partition(), m.offset(), m.value())
    consumer.close()


if lines.MODE == "produce":
    produce()
else:
    consume(*lines.REST)
