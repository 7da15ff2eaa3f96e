# shellcheck shell=bash
# Sourced by the tests that run podman. They run in namespaces of their own, with storage in memory, so the host's
# network, containers and images stay untouched, and every process ends with the test.

skip() { # skip REASON
  echo "NOT RUN: $1"
  exit 0
}

# Runs the calling script again as the first process of new namespaces. It returns only there.
isolate() { # isolate SECONDS ARGUMENT...
  local seconds=$1 status=0
  shift
  [[ $$ != 1 ]] || return 0
  export CGROUP=millrace-test-containers-$$
  timeout -s KILL "$seconds" unshare --mount --pid --net --mount-proc --kill-child "$0" "$@" || status=$?
  find /sys/fs/cgroup -depth -type d -path "*/$CGROUP*" -delete 2>/dev/null || true
  exit "$status"
}

# Configures podman, and leaves the working directory in /run/test.
start_engine() {
  mount -t tmpfs tmpfs /run
  mkdir /run/test
  cd /run/test || exit
  ip link set lo up
  touch resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  unset {http,https,all,no}_proxy {HTTP,HTTPS,ALL,NO}_PROXY
  export CONTAINERS_CONF=$PWD/containers.conf CONTAINERS_STORAGE_CONF=$PWD/storage.conf
  # Unlike crun, runc also accepts hosts that mount both versions of cgroups.
  printf '%s\n' '[containers]' 'cgroups = "no-conmon"' 'default_ulimits = []' \
    '[engine]' 'runtime = "runc"' 'cgroup_manager = "cgroupfs"' 'events_logger = "file"' 'lock_type = "file"' \
    '[network]' 'network_backend = "netavark"' "network_config_dir = \"$PWD/net\"" >containers.conf
  printf '%s\n' '[storage]' 'driver = "vfs"' "graphroot = \"$PWD/lib\"" 'runroot = "/run/containers"' >storage.conf
}

load() { # load ARCHIVE NAME
  podman tag "$(podman pull -q "oci-archive:$1")" "$2"
}
