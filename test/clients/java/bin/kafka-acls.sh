#!/usr/bin/env bash
# librdkafka's tests call this as $KAFKA_PATH/bin/kafka-acls.sh.
exec "$(dirname "$0")/kafka-run-class.sh" org.apache.kafka.tools.AclCommand "$@"
