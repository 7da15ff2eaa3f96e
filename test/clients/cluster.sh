#!/usr/bin/env bash
# shellcheck disable=SC2317 # the start functions are called by name
# Runs the clients' own test suites, each against a fresh cluster on loopback addresses of its own.
#   MILLRACE=BINARY cluster.sh            all suites; writes the last section of docs/contributing/results.md
#   MILLRACE=BINARY cluster.sh SUITE...   some of: kgo librdkafka consumer noautocreate acls sarama
# MATCH=REGEXP selects tests. VERBOSE=1 prints the output of failed tests and the brokers' warnings.
# The exit status is 1 if a broker crashes, or a test fails that reasons.txt does not explain.
set -euo pipefail
: "${MILLRACE:?names the broker binary}"
cd "$(dirname "$0")"
cache=${MILLRACE_CLIENTS_CACHE:-$HOME/.cache/millrace-clients}
work=$(mktemp -d)
pids=() brokers=() status=0
trap 'kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT

die() { echo "cluster.sh: $*" >&2; exit 1; }
require_free() { if (exec 3<>"/dev/tcp/$1/$2") 2>/dev/null; then die "$1:$2 is taken; stop what listens there"; fi; }

await() { # await URL
  for _ in $(seq 300); do
    if curl -fs --noproxy '*' -m 2 -o /dev/null "$1"; then return; fi
    sleep 0.2
  done
  tail "$dir"/*.log >&2
  die "$1 did not become ready"
}

# start_cluster NODES [OPTION...] starts brokers on $net.1 and up. In an option, @ stands for the node id.
start_cluster() {
  local nodes=$1 id port
  shift
  for id in $(seq "$nodes"); do for port in 9092 9093 9644; do require_free "$net.$id" "$port"; done; done
  for id in $(seq "$nodes"); do
    # The broker would take this run's MILLRACE_ variables for settings.
    # shellcheck disable=SC2046
    env $(compgen -e MILLRACE_ | sed 's/^/-u /') "$MILLRACE" serve --data-dir "$dir/$id" --node-id "$id" --listen "$net.$id:9092" \
      --peer-listen "$net.$id:9093" --cluster "$(seq -s, -f "$net.%g:9093" "$nodes")" --set millrace.admin.listen="$net.$id:9644" \
      --set replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector "${@//@/$id}" >"$dir/$id.log" 2>&1 &
    pids+=($!) brokers+=($!)
  done
  for id in $(seq "$nodes"); do await "http://$net.$id:9644/readyz"; done
}

start_three() { start_cluster 3 --set broker.rack=RACK@ --set num.partitions=4 --set default.replication.factor=3 "$@"; }

start_acls() {
  setup/setup.sh java
  start_three --set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer --set allow.everyone.if.no.acl.found=true
}

# The settings, proxy names and ports are those of sarama's docker-compose.yml.
start_sarama() {
  local id proxies=
  require_free "$net.1" 8474
  for id in 1 2 3 4 5; do
    require_free 127.0.0.1 "2909$id"
    proxies+=$(printf ',{"name":"kafka%d","listen":"127.0.0.1:2909%d","upstream":"%s:9092","enabled":true}' "$id" "$id" "$net.$id")
  done
  echo "[${proxies#,}]" >"$dir/proxies.json"
  LOG_LEVEL=fatal "$cache/sarama/toxiproxy" -host "$net.1" -port 8474 -config "$dir/proxies.json" >"$dir/toxiproxy.log" 2>&1 &
  pids+=($!)
  export TOXIPROXY_ADDR=http://$net.1:8474
  await "$TOXIPROXY_ADDR/proxies/kafka5"
  start_cluster 5 --advertise localhost:2909@ --set broker.rack=@ --set default.replication.factor=2 \
    --set auto.create.topics.enable=false --set group.initial.rebalance.delay.ms=0
}

stop_cluster() {
  local pid
  [ -z "${VERBOSE:-}" ] || grep -E 'WARN|ERROR' "$dir"/*.log >&2 || true
  kill "${pids[@]}" || status=1
  for pid in "${brokers[@]}"; do
    wait "$pid" || { echo "a broker ended with status $?"; tail -n 40 "$dir"/*.log; status=1; }
  done
  wait
  pids=() brokers=()
  rm -rf "$dir"
}

go build -o "$work/matrix" ./matrix
if [ $# -eq 0 ]; then
  suites=(librdkafka consumer noautocreate acls kgo sarama)
  setup/setup.sh librdkafka gotests java sarama
  rm -f results/cluster-*.json
  printf '%s\n' "${suites[@]}" | xargs -n 1 -P 3 ./cluster.sh || status=1 # the tests mostly wait
  [ -z "${MATCH:-}" ] || exit $status
  for suite in "${suites[@]}"; do [ -f "results/cluster-$suite.json" ] || die "$suite left no results"; done
  page=../../docs/contributing/results.md
  sed '/^## Clients on a cluster$/,$d' $page >"$work/page"
  "$work/matrix" cluster-table results/cluster-*.json >>"$work/page" || status=1
  cp "$work/page" $page
fi
for suite; do
  case $suite in
  kgo) net=127.0.83 part=gotests start=start_three ;;
  librdkafka) net=127.0.84 part="librdkafka java" start=start_three ;;
  consumer) net=127.0.85 part="librdkafka java" start=start_three ;;
  noautocreate) net=127.0.86 part=librdkafka start="start_three --set auto.create.topics.enable=false" ;;
  acls) net=127.0.88 part=librdkafka start=start_acls ;;
  sarama) net=127.0.87 part=sarama start=start_sarama ;;
  *) die "no suite $suite; choose from kgo, librdkafka, consumer, noautocreate, acls and sarama" ;;
  esac
  # shellcheck disable=SC2086 # several parts
  setup/setup.sh $part
  dir=$work/$suite
  mkdir "$dir"
  $start
  "$work/matrix" run -cluster -addr "$net.1:9092" -suites "$suite" -match "${MATCH:-}" -out "results/cluster-$suite.json"
  stop_cluster
  "$work/matrix" cluster-table "results/cluster-$suite.json" >/dev/null || status=1
done
exit $status
