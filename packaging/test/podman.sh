#!/usr/bin/env bash
# podman.sh ARCHIVE PROGRAM: runs the image and the compose files in podman, as docs/containers.md tells to. PROGRAM is the
# client on the host. Needs root.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=packaging/test/engine.sh
. "$here/engine.sh"
for tool in podman runc iptables curl; do
  command -v "$tool" >/dev/null ||
    skip "the image in podman, since $tool is missing: apt-get install podman podman-compose runc netavark aardvark-dns iptables curl"
done
isolate 300 "$(realpath "$1")" "$(realpath "$2")"
start_engine
millrace=$2 token=0123456789abcdef
trap '[[ $? = 0 ]] || { echo "FAILED: $BASH_COMMAND"; tail -n 20 ./*.log; podman ps -aq | xargs -rn 1 podman logs --tail 10; }' EXIT

run() { podman run --cgroup-parent="$CGROUP" --network test "$@"; }

eventually() { # eventually COMMAND...
  local from=$SECONDS
  until "$@" >eventually.log 2>&1; do
    ((SECONDS - from < 60))
    sleep 0.1
  done
}

says() { # says STATUS TEXT COMMAND...
  local want=$1 text=$2 status=0
  shift 2
  "$@" >says.log 2>&1 || status=$?
  [[ $status = "$want" ]] && grep -q -- "$text" says.log
}

round_trip() { # round_trip BROKER CLIENT...
  local broker=$1 topic=t$RANDOM
  shift
  echo hello | "$@" produce "$topic" --broker "$broker" 2>client.log
  [[ $("$@" consume "$topic" --broker "$broker" 2>client.log </dev/null) = hello ]]
}

finish() { # finish NAME
  podman rm -afv -t 0 >/dev/null
  podman volume rm -af >/dev/null
  echo "ok: podman, $1"
}

# The engine is tried with a directory as the root, so that a fault of the image cannot be taken for one of the host.
mkdir probe
cp "$millrace" probe/millrace
{ podman network create test && run --rm --rootfs "$PWD/probe" /millrace version; } >engine.log 2>&1 ||
  skip "the image in podman, which cannot run a container here: $(tail -n 1 engine.log)"
load "$1" millrace

run -d --name broker -p 9092:9092 -p 9644:9644 -v data:/data --user 1000660000:0 \
  -e MILLRACE_ADMIN_TOKEN=$token -e KAFKA_CREATE_TOPICS=orders:3:1:compact millrace >/dev/null
eventually curl -fs localhost:9644/readyz
round_trip localhost:9092 "$millrace"
says 0 compact "$millrace" topic describe orders
says 0 '^millrace_' curl -fs -H "Authorization: Bearer $token" localhost:9644/metrics
says 22 401 curl -fsS localhost:9644/metrics
says 0 'data directory: /data$' podman exec broker millrace doctor
says 1 'advertises localhost:9092.*MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://broker:9092' run --rm millrace consume orders --broker broker:9092
says 127 sh podman exec broker sh
podman rm -f broker >/dev/null
run -d --name broker -v data:/data --user 1000660000:0 -e MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://broker:9092 millrace >/dev/null
eventually podman exec broker millrace health --container
round_trip broker:9092 run --rm -i millrace
finish 'a random user, published ports, topics, doctor and the cure for a second container'

command -v podman-compose >/dev/null || skip 'the compose files in podman, since podman-compose is missing'
flags=(--podman-run-args=--cgroup-parent="$CGROUP")
if podman-compose --help | grep -- --in-pod >/dev/null; then flags+=(--in-pod=false); fi # A pod has a cgroup of its own.
compose() { # compose FILE
  podman-compose -p test -f "$1" "${flags[@]}" up -d >compose.log 2>&1
}
inside() { podman exec -i "$1" millrace "${@:2}"; }
export IMAGE=localhost/millrace CLUSTER_SECRET=$token$token ADMIN_TOKEN=$token

compose "$here/../compose/one-node.yaml"
eventually curl -fs localhost:9644/readyz
round_trip localhost:9092 "$millrace"
round_trip millrace:19092 inside test_millrace_1
finish one-node.yaml

compose "$here/../compose/three-nodes.yaml"
for port in 9644 9744 9844; do eventually curl -fs localhost:$port/readyz; done
round_trip localhost:9292 "$millrace"
round_trip node2:19092 inside test_node1_1
finish three-nodes.yaml

compose "$here/zookeeper.yaml"
for n in 1 2 3; do
  says 0 '^2$' timeout 60 podman wait "test_kafka${n}_1"
done
podman logs test_kafka1_1 2>&1 | grep -E '^ +[A-Z_]+: ' | sed "s/^ */  /; s/ SECRET$/ $CLUSTER_SECRET/" >cure
echo '  KAFKA_CREATE_TOPICS: orders:6:3' >>cure
sed '/^x-settings/r cure' "$here/zookeeper.yaml" >cured.yaml
podman rm -afv >/dev/null
compose cured.yaml
for n in 1 2 3; do eventually inside "test_kafka${n}_1" health --container; done
eventually says 0 '^6 partitions: 0 offline' "$millrace" cluster status --check --broker 127.0.0.1:9093
round_trip 127.0.0.1:9094 "$millrace"
finish "a file from ZooKeeper's time is refused, and the lines that it is told to add make one cluster"
