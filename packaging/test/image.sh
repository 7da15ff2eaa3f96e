#!/usr/bin/env bash
# image.sh ARCHIVE: unpacks the OCI archive and runs its contents as an engine would, with the environments of Kafka's images
# and of our compose files. Everything happens in namespaces of its own. Needs root, iproute2 and jq.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

if [[ $$ != 1 ]]; then
  exec timeout -s KILL 300 unshare --mount --pid --net --mount-proc --kill-child "$0" "$(realpath "$1")" "$(go env GOHOSTARCH)"
fi
mount -t tmpfs tmpfs /run
mkdir /run/oci /run/image
tar -xf "$1" -C /run/oci
cd /run
trap '[[ $? = 0 ]] || tail -n 20 ./*.log' EXIT

blob() { # blob DIGEST
  [[ sha256:$(sha256sum <"oci/blobs/${1/://}") = "$1  -" ]]
  cat "oci/blobs/${1/://}"
}
manifest=$(blob "$(blob "$(jq -r '.manifests[0].digest' oci/index.json)" | jq -r --arg arch "$2" '.manifests[] | select(.platform.architecture == $arch).digest')")
for layer in $(jq -r '.layers[].digest' <<<"$manifest"); do
  blob "$layer" | tar -xz --numeric-owner -C image
done
config=$(blob "$(jq -r .config.digest <<<"$manifest")" | jq .config)
mapfile -t command < <(jq -r '.Entrypoint[], .Cmd[]' <<<"$config")
mapfile -t preset < <(jq -r '.Env[]' <<<"$config")
mapfile -t health < <(jq -r '.Healthcheck.Test[1:][]' <<<"$config")

ip link add bridge0 type bridge
ip link set bridge0 up
for n in 1 2 3; do
  ip netns add "node$n"
  ip link add "port$n" master bridge0 up type veth peer eth0 netns "node$n"
  printf '%s\n' "address add 192.0.2.$n/24 dev eth0" 'link set eth0 up' 'link set lo up' | ip -n "node$n" -batch -
done

# A fresh container. Later variables replace earlier ones.
create() { # create N <ENVIRONMENT
  cp -a image "root$1"
  mkdir -p "root$1"/{proc,dev,etc/kafka/secrets}
  mount -t proc proc "root$1/proc"
  mount --bind /dev "root$1/dev"
  printf '%s\n' '127.0.0.1 localhost' '192.0.2.1 node1 millrace' '192.0.2.2 node2' '192.0.2.3 node3' >"root$1/etc/hosts"
  sed "s/%N/$1/g" >"env$1"
}

inside() { # inside N COMMAND...
  local n=$1 variables
  shift
  mapfile -t variables <"env$n"
  # shellcheck disable=SC2016
  exec ip netns exec "node$n" unshare --uts sh -c 'hostname "$0" && exec env -i "$@"' "node$n" "${preset[@]}" "${variables[@]}" \
    "$(command -v chroot)" --userspec="$(jq -r .User <<<"$config")" "root$n" "$@"
}

start() { # start N...
  local n from=$SECONDS
  pids=()
  for n; do
    inside "$n" "${command[@]}" >"node$n.log" 2>&1 &
    pids+=($!)
  done
  for n; do
    until (inside "$n" "${health[@]}") >health.log 2>&1; do
      kill -0 "${pids[@]}"
      ((SECONDS - from < 90))
      sleep 0.1
    done
  done
}

finish() { # finish NAME
  kill "${pids[@]}"
  wait "${pids[@]}"
  for root in root?; do
    umount -q "$root"/{proc,dev,bitnami} || true
    rm -rf --one-file-system "$root"
  done
  echo "ok: $1"
}

round_trip() { # round_trip N FLAG...
  local n=$1
  shift
  (inside "$n" /millrace topic create t "$@") >/dev/null
  echo hello | (inside "$n" /millrace produce t "$@") 2>/dev/null
  [[ $(inside "$n" /millrace consume t "$@" 2>/dev/null) = hello ]]
}

refused() { # refused TEXT N COMMAND...
  local text=$1
  shift
  if (inside "$@") >refused.log 2>&1; then return 1; fi
  grep -q -- "$text" refused.log
}

login() { # login MECHANISM USER PASSWORD
  printf '%s\n' security.protocol=SASL_PLAINTEXT "sasl.mechanism=$1" "sasl.username=$2" "sasl.password=$3" >root2/tmp/login
}

compose() { # compose FILE PATTERN: the variables of the services whose lines match
  sed -n 's/^ *\(MILLRACE_[A-Z_]*\): /\1=/p' "$here/../compose/$1" | grep -v ADMIN_TOKEN | grep -E "$2"
}

environment() { (cd "$here/environments" && cat "$@"); }
secret=MILLRACE_CLUSTER_SECRET=$(head -c 24 /dev/urandom | base64)

create 1 </dev/null
refused 'not ready' 1 "${health[@]}"
start 1
round_trip 1
[[ -d root1/data/meta && $(grep -c 'BEGIN CERTIFICATE' root1/etc/ssl/certs/ca-certificates.crt) -gt 50 ]]
inside 1 /millrace serve --ephemeral >ephemeral.log 2>&1 &
pids+=($!)
until grep -qs '^127.0.0.1:' ephemeral.log; do
  kill -0 $!
  sleep 0.1
done
finish 'no settings'

for name in apache confluent; do
  environment "$name.env" | create 1
  create 2 </dev/null
  start 1
  round_trip 2 --broker node1:19092
  (inside 1 /millrace topic describe t --broker localhost:9092) >/dev/null
  finish "$name"
done

environment apache.env apache-sasl.env | create 1
create 2 </dev/null
refused users.conf 1 "${command[@]}"
echo 'KafkaServer { PlainLoginModule required user_app="app-password"; };' >root1/etc/kafka/secrets/users.conf
start 1
refused 'SASL\|login' 2 /millrace topic list --broker node1:19092
login PLAIN app app-password
round_trip 2 --broker node1:19092 --client-config /tmp/login
finish 'apache with SASL'

environment bitnami.env | create 1
create 2 </dev/null
mount --bind root1/bitnami root1/bitnami
start 1
login SCRAM-SHA-512 other other-password
round_trip 2 --broker node1:19092 --client-config /tmp/login
[[ -d root1/bitnami/kafka/data/meta ]]
finish bitnami

for n in 1 2 3; do environment apache.env apache-cluster.env | create "$n"; done
refused MILLRACE_CLUSTER_SECRET 1 "${command[@]}"
echo "$secret" | tee -a env? >/dev/null
start 1 2 3
round_trip 2 --broker node1:19092
finish 'apache, three nodes'

compose one-node.yaml . | create 1
create 2 </dev/null
start 1
round_trip 2 --broker millrace:19092
finish 'compose, one node'

for n in 1 2 3; do { compose three-nodes.yaml "MAP|QUORUM|MILLRACE_LISTENERS|//node$n" && echo "$secret"; } | create "$n"; done
start 1 2 3
round_trip 2 --broker node3:19092
finish 'compose, three nodes'
