"""Starts $IMAGE through the Kafka module in both of its modes, and sends a record through it."""

import os
import time

from kafka import KafkaConsumer, KafkaProducer
from testcontainers.kafka import KafkaContainer


def check(name: str, container: KafkaContainer) -> None:
    began = time.monotonic()
    with container.with_kwargs(cgroup_parent=os.environ["CGROUP"]):
        ready = time.monotonic() - began
        servers = container.get_bootstrap_server()
        producer = KafkaProducer(bootstrap_servers=servers)
        producer.send("t", b"hello").get(timeout=30)
        producer.close()
        consumer = KafkaConsumer("t", bootstrap_servers=servers, group_id="g", auto_offset_reset="earliest", consumer_timeout_ms=30000)
        assert next(consumer).value == b"hello"
        consumer.close()
    print(f"ok: Python, {name}: ready in {ready:.2f} s")


check("KafkaContainer", KafkaContainer(os.environ["IMAGE"]))
check("KafkaContainer.with_kraft", KafkaContainer(os.environ["IMAGE"]).with_kraft())
