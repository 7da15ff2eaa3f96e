#!/usr/bin/env bash
# Runs the functional tests of paho.mqtt.golang, unmodified and at the version in go.mod, against $MILLRACE. They insist on
# port 1883, hence the network namespace. The PID namespace ends the broker however the run ends.
set -euo pipefail

if [[ ${1:-} != --isolated ]]; then
  isolate=(unshare --map-root-user --net --pid --mount-proc --kill-child)
  "${isolate[@]}" ip link set lo up || { echo "paho's tests need unshare, ip and permission to create user namespaces" >&2; exit 1; }
  module=github.com/eclipse/paho.mqtt.golang
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  CGO_ENABLED=0 "${GO:-go}" test -c -vet=off -o "$work/paho.test" "$module"
  tests=$(grep -oP '^func \KTest\w+' "$("${GO:-go}" list -f '{{.Dir}}' "$module")/fvt_client_test.go" | paste -sd '|')
  "${isolate[@]}" "$0" --isolated "$work" "$tests" || { tail -n 100 "$work"/*.log; exit 1; }
  exit
fi

cd "$2"
ip link set lo up
"$MILLRACE" serve --data-dir data --listen 127.0.0.1:9092 --mqtt 127.0.0.1:1883 >broker.log 2>&1 &
broker=$!
until grep -qs 'serving MQTT' broker.log; do
  kill -0 "$broker"
  ((SECONDS < 60))
  sleep 0.1
done
# Left out are the tests of the client's internals that race with any broker: two fail if a QoS 2 handshake completes
# before their next statement, one if the host is busy for a second, and one publishes without waiting for its SUBACK.
racy='^Test_(cleanUpMids|DisconnectWhileProcessingIncomingPublish|ResumeSubs$)'
# An empty environment, since the tests take another broker's address and a proxy from it.
env -i ./paho.test -test.v -test.timeout 3m -test.run "^($3)\$" -test.skip "$racy" 2>&1 | tee paho.log | grep -E '^(--- |PASS|FAIL|panic)'
kill "$broker"
wait "$broker"
