# echo CLUSTER_SECRET=$(openssl rand -hex 32) > packaging/compose/.env
# docker compose -f packaging/compose/three-nodes.yaml up
# Clients connect to localhost:9092, :9192 or :9292 from the host, and to node1:19092 and so on from other containers.
# With ADMIN_TOKEN set to a secret of 16 characters or more, the admin page and /metrics are at localhost:9644, :9744 and :9844.
x-node: &node
  image: ${IMAGE:-millrace}
  stop_grace_period: 60s
x-settings: &settings
  MILLRACE_ADMIN_TOKEN: ${ADMIN_TOKEN:-}
  MILLRACE_CLUSTER_SECRET: ${CLUSTER_SECRET:?see the first line of this file}
  MILLRACE_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: node1:9093,node2:9093,node3:9093
  MILLRACE_LISTENERS: INSIDE://:19092,HOST://:9092
  MILLRACE_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT
services:
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
    volumes: ["data1:/data"]
    environment:
      <<: *settings
      MILLRACE_ADVERTISED_LISTENERS: INSIDE://node1:19092,HOST://localhost:9092
  node2:
    <<: *node
    hostname: node2
    ports: ["127.0.0.1:9192:9092", "127.0.0.1:9744:9644"]
    volumes: ["data2:/data"]
    environment:
      <<: *settings
      MILLRACE_ADVERTISED_LISTENERS: INSIDE://node2:19092,HOST://localhost:9192
  node3:
    <<: *node
    hostname: node3
    ports: ["127.0.0.1:9292:9092", "127.0.0.1:9844:9644"]
    volumes: ["data3:/data"]
    environment:
      <<: *settings
      MILLRACE_ADVERTISED_LISTENERS: INSIDE://node3:19092,HOST://localhost:9292
volumes:
  data1:
  data2:
  data3:
