# docker compose -f packaging/compose/one-node.yaml up
# Clients connect to localhost:9092 from the host, and to millrace:19092 from other containers.
# With ADMIN_TOKEN set to a secret of 16 characters or more, the admin page and /metrics are at localhost:9644.
services:
  millrace:
    image: ${IMAGE:-millrace}
    hostname: millrace
    stop_grace_period: 60s
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
    volumes: ["data:/data"]
    environment:
      MILLRACE_ADMIN_TOKEN: ${ADMIN_TOKEN:-}
      MILLRACE_LISTENERS: INSIDE://:19092,HOST://:9092
      MILLRACE_ADVERTISED_LISTENERS: INSIDE://millrace:19092,HOST://localhost:9092
      MILLRACE_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT
volumes:
  data:
