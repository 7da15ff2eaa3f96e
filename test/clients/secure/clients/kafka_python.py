"""kafka-python on a secured broker; secure/doc.go describes the arguments."""
import logging
import sys
import time

from kafka import KafkaConsumer, KafkaProducer  # type: ignore[attr-defined]  # mypy finds the Go package
from kafka.net.sasl.oauth import AbstractTokenProvider

addr, name, rounds, ca, keystore, mechanism, secret = sys.argv[1:]


class Token(AbstractTokenProvider):  # type: ignore[misc]
    def token(self) -> str:
        return secret


logging.basicConfig(level=logging.WARNING)
config: dict[str, object] = {"bootstrap_servers": addr, "security_protocol": "SSL", "ssl_cafile": ca}
if keystore:
    config |= {"ssl_certfile": keystore, "ssl_keyfile": keystore}
if mechanism:
    config |= {"security_protocol": "SASL_SSL", "sasl_mechanism": mechanism, "sasl_plain_username": name,
               "sasl_plain_password": secret, "sasl_oauth_token_provider": Token()}

producer = KafkaProducer(**config)
consumer = KafkaConsumer(name, group_id=name, auto_offset_reset="earliest", enable_auto_commit=False, **config)
for first in range(0, 10 * int(rounds), 10):
    for sent in [producer.send(name, b"%d" % number) for number in range(first, first + 10)]:
        sent.get()
    for _ in range(10):
        print(next(consumer).value.decode())
    time.sleep(0.2)
consumer.commit()
consumer.close()
producer.close()
