# Three brokers in the shape that was usual with ZooKeeper, after the swap of the image. Nothing but names and ids tells
# that they belong together, and the second one serves clients on 9093.
x-broker: &broker
  image: ${IMAGE:-millrace}
x-settings: &settings
  KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INNER:PLAINTEXT,OUTER:PLAINTEXT
services:
  kafka1:
    <<: *broker
    ports: ["127.0.0.1:9092:9092"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka1:19092,OUTER://127.0.0.1:9092
  kafka2:
    <<: *broker
    ports: ["127.0.0.1:9093:9093"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka2:19093,OUTER://127.0.0.1:9093
  kafka3:
    <<: *broker
    ports: ["127.0.0.1:9094:9094"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka3:19094,OUTER://127.0.0.1:9094
