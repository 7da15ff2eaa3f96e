#!/usr/bin/env bash
# The longer matrix of other people's clients.
#   MILLRACE=BINARY run.sh [matrix run options]            against a broker of its own on localhost:9092; updates docs/contributing/results.md
#   MILLRACE=BINARY SUITES="kgo kafka-go" run.sh           only these suites
#   BROKER=NAME ADDR=HOST:PORT OUT=FILE run.sh [options]   against a running broker, only writes FILE (results/NAME.json)
# results/apache-kafka.json holds the column of Apache Kafka 4.4. What needs an API that the broker does not advertise is
# not run; WITH=sasl,acls adds what ApiVersions does not tell.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
[ -n "${OWN_NETWORK:-}" ] || "$here/setup/setup.sh" || echo "some clients cannot be set up; their tests are reported as not run"
: "${ADDR:-${MILLRACE:?names the broker binary}}"
cd "$here"
taken() { (exec 3<>/dev/tcp/127.0.0.1/"$1") 2>/dev/null; }
if [ -z "${ADDR:-}" ] && { taken 9092 || taken 9093; }; then
  # kafka-go's tests know no other port, and a network namespace has it free. The second address is for resolvers that
  # look up IPv4 addresses only where there is one beyond loopback.
  if [ -z "${OWN_NETWORK:-}" ] && unshare -n ip link set lo up 2>/dev/null; then
    echo "port 9092 or 9093 is taken: running in a network namespace of its own"
    OWN_NETWORK=1 exec unshare -n bash -c 'ip link set lo up && ip addr add 192.0.2.1/32 dev lo && exec "$0" "$@"' "$here/run.sh" "$@"
  fi
  echo "run.sh: port 9092 or 9093 is taken, and kafka-go's tests know no other" >&2
  exit 1
fi
bin=$(mktemp -d)
pid=
cleanup() {
  if [ -n "$pid" ]; then kill "$pid" 2>/dev/null || true; wait "$pid" 2>/dev/null || true; fi
  rm -rf "$bin"
}
trap cleanup EXIT
go build -o "$bin/matrix" ./matrix
if [ -n "${ADDR:-}" ]; then
  "$bin/matrix" run -broker "${BROKER:-broker}" -addr "$ADDR" -with "${WITH:-}" -out "${OUT:-results/${BROKER:-broker}.json}" "$@"
  exit
fi

# serve KEY=VALUE... runs a fresh broker.
serve() {
  # What begins with MILLRACE_ is a setting to the broker, and an option of this run to us.
  # shellcheck disable=SC2046
  env $(compgen -e MILLRACE_ | sed 's/^/-u /') "$MILLRACE" serve --data-dir "$bin/data-$suite" --node-id 1 \
    "${@/#/--set=}" --set millrace.admin.listen=127.0.0.1:0 >>"$bin/broker.log" 2>&1 &
  pid=$!
  for _ in $(seq 600); do
    kill -0 "$pid" 2>/dev/null || break
    if taken 9092; then return; fi
    sleep 0.1
  done
  cat "$bin/broker.log" >&2
  exit 1
}
stop() { kill "$pid"; wait "$pid" || echo "the broker ended with status $? after SIGTERM"; pid=; }

# The listeners and the authorizer that the tests of kafka-go and confluent-kafka-go expect.
secured=("listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9093"
  "advertised.listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093" "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
  authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer allow.everyone.if.no.acl.found=true)
open=(listeners=PLAINTEXT://127.0.0.1:9092 advertised.listeners=PLAINTEXT://localhost:9092)
for suite in ${SUITES:-kafka-go confluent-go scripts kgo librdkafka idempotent consumer}; do
  with=
  # kafka-go's tests count on one partition, librdkafka's on four and on members that join together being of one generation.
  case $suite in
  kafka-go | confluent-go) with=sasl,acls; serve "${secured[@]}" group.initial.rebalance.delay.ms=0 ;;
  scripts) serve "${open[@]}" group.initial.rebalance.delay.ms=0 group.streams.min.session.timeout.ms=6000 group.streams.min.heartbeat.interval.ms=1000 ;;
  kgo | librdkafka | idempotent | consumer) serve "${open[@]}" num.partitions=4 ;;
  *) echo "run.sh: no suite $suite; docs/contributing/results.md lists them" >&2; exit 2 ;;
  esac
  "$bin/matrix" run -broker millrace -addr localhost:9092 -with "$with" -suites "$suite" -out "$bin/$suite.json" "$@"
  stop
done
if [ $# -eq 0 ] && [ -z "${SUITES:-}" ]; then # a part of the tests does not make the table
  "$bin/matrix" join "$bin"/*.json >results/millrace.json
  rc=0
  page=$root/docs/contributing/results.md
  sed '/^## Clients on one broker$/,$d' "$page" >"$bin/page" # written by hand
  "$bin/matrix" table results/millrace.json results/apache-kafka.json >>"$bin/page" || rc=$?
  { echo; sed -n '/^## Clients on a cluster$/,$p' "$page"; } >>"$bin/page" # from cluster.sh
  cp "$bin/page" "$page"
  exit $rc # 1 when a test fails without a reason
fi
