"""A librdkafka consumer that prints so many values, commits and leaves: BROKERS GROUP TOPIC PROTOCOL COUNT.

With a count of 0 it commits each record, and reads up to the value "end".
"""

import sys

from confluent_kafka import Consumer, KafkaException


def main() -> None:
    brokers, group, topic, protocol, count = sys.argv[1:]
    consumer = Consumer({
        "bootstrap.servers": brokers,
        "client.id": "moving",
        "group.id": group,
        "group.protocol": protocol,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    })
    consumer.subscribe([topic])
    read, done = 0, False
    while not done:
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        value = (message.value() or b"").decode()
        print(value)
        read += 1
        done = read == int(count) or value == "end"
        if count == "0":
            consumer.commit(message)
    if count != "0":
        consumer.commit(asynchronous=False)
    consumer.close()


main()
