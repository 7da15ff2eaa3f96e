#!/usr/bin/env bash
# qemu.sh PROGRAM: runs bin/millrace-arm64 under qemu. It and the host's PROGRAM must read each other's records.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [[ $$ != 1 ]]; then
  qemu=$(command -v qemu-aarch64 qemu-aarch64-static | head -n 1) || true
  [[ -n $qemu ]] || { echo 'NOT RUN: arm64, since qemu is missing: apt-get install qemu-user'; exit; }
  # A first build for another architecture takes minutes, so this only brings an existing one up to date.
  [[ -e bin/millrace-arm64 ]] || { echo 'NOT RUN: arm64, since it is not built: run make build-arm64 first'; exit; }
  make -s build-arm64
  exec timeout -s KILL 120 unshare --mount --pid --net --mount-proc --kill-child packaging/test/qemu.sh "$1" "$qemu"
fi
host=("$1") arm=("$2" "$PWD/bin/millrace-arm64")
mount -t tmpfs tmpfs /run
cd /run
ip link set lo up
trap '[[ $? = 0 ]] || tail -n 20 broker.log' EXIT

start() { # start PROGRAM...
  "$@" serve --data-dir data >broker.log 2>&1 &
  until "${host[@]}" health >/dev/null 2>&1; do
    kill -0 $!
    sleep 0.1
  done
}

stop() {
  kill $!
  wait $!
}

seq 20000 >records
start "${arm[@]}"
"${arm[@]}" produce t --codec zstd <records 2>/dev/null
"${arm[@]}" consume t 2>/dev/null | cmp - records
stop
start "${host[@]}"
"${host[@]}" produce t <records 2>/dev/null
stop
start "${arm[@]}"
"${host[@]}" consume t 2>/dev/null | cmp - <(cat records records)
stop
echo 'ok: arm64 under qemu, on data of both architectures'
