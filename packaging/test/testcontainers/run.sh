#!/usr/bin/env bash
# run.sh ARCHIVE: starts the image with a shell through the Kafka modules of Testcontainers for Java, Go and Python, against
# podman's socket, and sends a record through each container. Needs root, podman, runc, Java, Maven and Python.
#
# The programs set only the image and the cgroup, which keeps their containers below the one of this test.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/millrace-testcontainers
# shellcheck source=packaging/test/engine.sh
. "$here/../engine.sh"

if [[ $$ != 1 ]]; then # The namespaces have no network.
  for tool in podman runc iptables java mvn python3; do
    command -v "$tool" >/dev/null || { echo "$tool is missing" >&2; exit 1; }
  done
  rm -rf "$cache/java"
  mvn -B -q -f "$here/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/java"
  go build -C "$here/go" -o "$cache/go" .
  python3 -m venv "$cache/python"
  "$cache/python/bin/pip" install -q --disable-pip-version-check -r "$here/python/requirements.txt"
fi
isolate 600 "$(realpath "$1")"
start_engine
trap '[[ $? = 0 ]] || tail -n 40 ./*.log' EXIT

# Some modules read the tag as a version of Confluent's platform, and refuse KRaft below 7.4.0.
export IMAGE=localhost/millrace-shell:7.9.0 DOCKER_HOST=unix://$PWD/podman.sock TESTCONTAINERS_RYUK_DISABLED=true
# If this test itself runs in a container, the libraries would look for published ports at a gateway.
export TESTCONTAINERS_HOST_OVERRIDE=localhost TESTCONTAINERS_CONNECTION_MODE=docker_host
load "$1" "$IMAGE"
podman system service --time 0 "$DOCKER_HOST" 2>podman.log &
until [[ -S podman.sock ]]; do
  kill -0 $!
  sleep 0.1
done

java -cp "$cache/java/*" "$here/java/Modules.java" 2>java.log
"$cache/go" 2>go.log
"$cache/python/bin/python" "$here/python/modules.py" 2>python.log
