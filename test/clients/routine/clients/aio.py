"""aiokafka in the routine."""
import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

import lines

CONFIG = {"bootstrap_servers": lines.ADDRS, "client_id": lines.NAME}


async def produce() -> None:
    async with AIOKafkaProducer(**CONFIG, enable_idempotence=lines.IDEMPOTENT) as producer:
        while line := await asyncio.to_thread(sys.stdin.readline):
            for topic, partition, key, value in lines.records(line):
                sent = await producer.send(topic, value, key, partition)
                sent.add_done_callback(lambda done, value=value: lines.outcome(value, done.exception()))


async def consume(group: str, *topics: str) -> None:
    running = lines.in_background(sys.stdin.read)
    async with AIOKafkaConsumer(*topics, **CONFIG, group_id=group, auto_offset_reset="earliest") as consumer:
        while running():
            for records in (await consumer.getmany(timeout_ms=500)).values():
                for r in records:
                    lines.received(r.topic, r.partition, r.offset, r.value)


asyncio.run(produce() if lines.MODE == "produce" else consume(*lines.REST))
