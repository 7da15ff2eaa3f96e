"""confluent-kafka (librdkafka) on a secured broker; secure/doc.go describes the arguments."""
import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer


def check(error: KafkaError | None, _message: object = None) -> None:
    if error is not None:
        raise KafkaException(error)


addr, name, rounds, ca, keystore, mechanism, secret = sys.argv[1:]
config: dict[str, object] = {"bootstrap.servers": addr, "security.protocol": "SSL", "ssl.ca.location": ca, "error_cb": check}
if keystore:
    config |= {"ssl.certificate.location": keystore, "ssl.key.location": keystore}
if mechanism:
    config |= {"security.protocol": "SASL_SSL", "sasl.mechanism": mechanism}
if mechanism == "OAUTHBEARER":
    config["oauth_cb"] = lambda _: (secret, time.time() + 3600)
elif mechanism:
    config |= {"sasl.username": name, "sasl.password": secret}

producer = Producer(config)
consumer = Consumer(config | {"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe([name])
for first in range(0, 10 * int(rounds), 10):
    for number in range(first, first + 10):
        producer.produce(name, str(number), on_delivery=check)
    while producer.flush(0.1):
        pass
    for _ in range(10):
        message = consumer.poll()
        check(message.error())
        print(message.value().decode())
    time.sleep(0.2)
consumer.commit(asynchronous=False)
consumer.close()
