#!/usr/bin/env bash
# Builds a release from a clone of HEAD and runs checks.sh under a real systemd in a throwaway root. That root has its
# own processes, network and cgroup, and sees of the host's files only /usr, through an overlay.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

make_root() {
  mount -t tmpfs -o mode=755 tmpfs "$1/root"
  cd "$1/root"
  mkdir -p usr etc/systemd/system proc sys dev run root home/user src var/{log,lib/dpkg} .upper .work
  mkdir -m 1777 tmp var/tmp
  ln -s usr/{bin,sbin,lib,lib64} .
  mount -t overlay overlay -o lowerdir=/usr,upperdir=.upper,workdir=.work usr
  mount -t tmpfs -o mode=755 tmpfs usr/local
  mount --bind -o ro "$1/clone" src
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev
  ln -s pts/ptmx dev/ptmx
  touch output etc/machine-id
  mount --bind "$1/output" output
  cp "$here/checks.sh" .
  printf '%s\n' root:x:0:0::/root:/bin/sh user:x:1000:1000::/home/user:/bin/sh >etc/passwd
  printf '%s\n' root:x:0: user:x:1000: >etc/group
  echo '127.0.0.1 localhost' >etc/hosts
  chown 1000:1000 home/user
}

# None of the host's units may run here.
write_units() {
  rm -rf usr/lib/systemd/{system,system-generators,system-environment-generators}
  mkdir -p usr/lib/systemd/system/service.d
  for target in sysinit basic multi-user; do
    echo '[Unit]' >"usr/lib/systemd/system/$target.target"
  done
  printf '%s\n' '[Service]' StandardOutput=append:/output >usr/lib/systemd/system/service.d/output.conf
  printf '%s\n' '[Unit]' SuccessAction=exit-force FailureAction=exit-force '[Service]' ExecStart=/checks.sh >etc/systemd/system/checks.service
}

if [[ $$ = 1 && ${1:-} = --boot ]]; then
  make_root "$2"
  write_units
  mkdir .host
  pivot_root . .host
  umount -l /.host
  exec env -i container=test setpriv --bounding-set -sys_time,-sys_module,-sys_boot /usr/lib/systemd/systemd --unit=checks.service --log-target=null
fi

for tool in git dpkg rpm jq ip systemctl unshare setpriv; do
  command -v "$tool" >/dev/null || { echo "$tool is missing: apt-get install git rpm jq iproute2 systemd util-linux" >&2; exit 1; }
done
cgroups=$(findmnt -fn -t cgroup2 -o TARGET || true)
[[ $EUID = 0 && -w $cgroups ]] || { echo "this test needs root and a writable cgroup2 mount" >&2; exit 1; }
work=$(mktemp -d)
cgroup=$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/millrace-test-$$
mkdir "$cgroup" "$work/root"
trap 'rm -rf "$work"; find "$cgroup" -depth -type d -delete' EXIT

umask 022
git -c advice.detachedHead=false clone -q --depth 1 "file://$here/../.." "$work/clone"
make -C "$work/clone" build dist ARCHS="${ARCHS:-$(go env GOHOSTARCH)}"
echo "built in $SECONDS s"

touch "$work/output"
(
  echo 0 >"$cgroup/cgroup.procs"
  exec timeout -s KILL 600 unshare --mount --pid --net --ipc --uts --cgroup --kill-child "$here/run.sh" --boot "$work"
) || true
if ! grep -qx 'ok: all' "$work/output"; then
  tail -n 60 "$work/output"
  echo FAILED
  exit 1
fi
grep '^ok: ' "$work/output"
"$here/image.sh" "$work"/clone/dist/*-oci.tar
"$here/podman.sh" "$work"/clone/dist/*-oci.tar "$work/clone/bin/millrace"
"$here/qemu.sh" "$work/clone/bin/millrace"
echo "passed in $SECONDS s"
