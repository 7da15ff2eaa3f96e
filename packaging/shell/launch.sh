#!/bin/sh
# Runs the broker in place of the start script of Kafka's images. Once the broker is ready, it prints the phrases of Kafka's
# log for which the modules of Testcontainers wait.
broker=$$
(
  until millrace health --container >/dev/null 2>&1; do
    kill -0 "$broker" 2>/dev/null || exit
    sleep 0.05
  done
  echo "millrace is ready. In Kafka's words: Transitioning from RECOVERY to RUNNING;" \
    "[KafkaServer id=${KAFKA_NODE_ID:-${KAFKA_BROKER_ID:-1}}] started; Kafka Server started"
) &
exec millrace serve --container
