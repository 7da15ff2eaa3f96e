#!/usr/bin/env bash
# run.sh [FLAG...]: runs the chart's tests, including the live ones, with the given flags of a Go test program. Needs root, podman,
# runc, iproute2, openssl, Java and Maven. Kubernetes' programs come from conda-forge, unless micromamba is missing and PATH has them.
# RELEASED is the commit whose chart and program, in bin/at-COMMIT, are upgraded. Of the commits OLDEST and OPEN, only the chart is.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The namespaces keep the host's network, name servers and containers out of it, and end every process with the test.
if [[ ${1:-} == --inside ]]; then
  work=$MILLRACE_TEST_CHART
  shift
  ip link set lo up
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  echo nameserver 10.77.0.1 >"$work/resolv.conf"
  resolver=$(readlink -m /etc/resolv.conf) # It may be a link into /run.
  [[ -e $resolver ]] || install -D /dev/null "$resolver"
  mount --bind "$work/resolv.conf" "$resolver"
  podman load -q -i "$work/released.tar"
  podman tag localhost/millrace:released docker.io/library/millrace:released
  podman load -q -i "$work/test.tar"
  podman tag localhost/millrace:test docker.io/library/millrace:latest docker.io/library/millrace:next
  cd test/chart
  "$work/chart.test" -test.v -test.timeout 60m "$@"
  exit
fi

tools=${XDG_CACHE_HOME:-$HOME/.cache}/millrace-chart
if [[ ! -x $tools/bin/kube-apiserver ]] && command -v micromamba >/dev/null; then
  micromamba create -y -q -p "$tools" -c conda-forge kubernetes-helm=4.2 kubernetes-server=1.34 kubernetes-client=1.34 etcd
fi
PATH=$PATH:$tools/bin
for program in helm kubectl etcd kube-apiserver kube-controller-manager kube-scheduler podman runc ip openssl; do
  command -v "$program" >/dev/null || { echo "$program is missing; see the top of $0" >&2; exit 1; }
done
test/clients/setup/setup.sh java

work=$(mktemp -d /var/tmp/millrace-chart.XXXXXX)
cgroup=$(basename "$work")
clean() {
  find /sys/fs/cgroup -depth -type d \( -name "$cgroup" -o -path "*/$cgroup/*" \) -exec rmdir {} + || true
  rm -rf "$work"
}
trap clean EXIT
CGO_ENABLED=0 "${GO:-go}" test -vet=off -c -o "$work/chart.test" ./test/chart
image() { # image TAG PROGRAM
  RELEASE=$1 SOURCE_DATE_EPOCH=0 packaging/image.sh "$work/$1.tar" LICENSE "$("${GO:-go}" env GOARCH)=$2"
}
image test bin/millrace
image released "bin/at-${RELEASED:?}/bin/millrace"
git archive --prefix=released/ "$RELEASED" packaging/helm docs | tar -x -C "$work"
git archive --prefix=oldest/ "${OLDEST:?}" packaging/helm docs | tar -x -C "$work"
git archive --prefix=open/ "${OPEN:?}" packaging/helm | tar -x -C "$work"
cat >"$work/containers.conf" <<EOF
[containers]
cgroups = "no-conmon"
default_ulimits = []
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
[network]
network_config_dir = "$work/networks"
EOF
cat >"$work/storage.conf" <<EOF
[storage]
driver = "vfs"
graphroot = "$work/storage"
runroot = "/run/containers"
EOF
env -i PATH="$PATH" HOME="$work" TMPDIR="$work" CONTAINERS_CONF="$work/containers.conf" CONTAINERS_STORAGE_CONF="$work/storage.conf" \
  MILLRACE_TEST_CHART="$work" MILLRACE_CLIENTS_CACHE="${MILLRACE_CLIENTS_CACHE:-$HOME/.cache/millrace-clients}" \
  unshare --net --mount --pid --fork --kill-child --mount-proc test/chart/run.sh --inside "$@"
