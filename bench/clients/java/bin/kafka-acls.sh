#!/usr/bin/env bash
# librdkafka's tests call this as $KAFKA_PATH/bin/kafka-acls.sh.
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "${KAFKA_CLASSPATH:?}" org.apache.kafka.tools.AclCommand "$@"
