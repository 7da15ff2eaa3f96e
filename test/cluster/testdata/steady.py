"""librdkafka's producers and consumers under the nemesis; realclients_test.go describes the arguments and the output."""
import os
import select
import sys
import threading

from confluent_kafka import Consumer, KafkaError, Message, Producer


def say(line: str) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())  # in one piece, as several threads do this


def report(event: str, error: KafkaError | None, message: Message) -> None:
    say(f"failed {error}" if error else f"{event} {message.partition()} {message.offset()} {message.value().hex()}")


def produce(brokers: str, topic: str, partitions: int, prefix: bytes) -> None:
    producers, number = [Producer({"bootstrap.servers": brokers}) for _ in range(partitions)], 0
    while not select.select([sys.stdin], [], [], 0.25)[0]:
        for partition, producer in enumerate(producers):
            number += 100
            producer.produce(topic, prefix + number.to_bytes(4, "big"), partition=partition,
                             on_delivery=lambda error, message: report("acked", error, message))
            producer.poll(0)
    for producer in producers:
        producer.flush()
    say("flushed")


def consume(brokers: str, topic: str) -> None:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": topic + "-librdkafka", "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while True:
        if (message := consumer.poll(1)) is not None:
            report("read", message.error(), message)


for _ in range(int(sys.argv[3])):
    threading.Thread(target=consume, args=sys.argv[1:3]).start()
produce(sys.argv[1], sys.argv[2], int(sys.argv[3]), bytes.fromhex(sys.argv[4]))
