#!/usr/bin/env bash
# librdkafka's tests call this as $KAFKA_PATH/bin/kafka-run-class.sh, with their own classes in CLASSPATH.
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "${KAFKA_CLASSPATH:?}:${CLASSPATH:-}" "$@"
