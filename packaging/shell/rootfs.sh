#!/bin/sh
# rootfs.sh ARCH SYSTEM SCRIPTS: lays out what the image with a shell adds, in two trees: the files of root, and those that
# the broker's user may change. The programs are Debian's static builds, so this needs apt, but not root.
set -eu
umask 022
arch=$1 system=$2 scripts=$3 here=$(dirname "$0") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
command -v apt-get >/dev/null || { echo 'the image with a shell needs apt: build it on Debian, or from cmd/millrace/Dockerfile' >&2; exit 1; }

# Package lists of its own let apt fetch for another architecture without a change to the host.
debian() {
  (cd "$work" && apt-get -qq -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work/cache" -o Dir::State::Status=/dev/null \
    -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User="$(id -un)" "$@")
}
mkdir -p "$work/lists/partial" "$work/cache" "$system/usr/bin" "$system/usr/sbin"
debian update
debian download bash-static busybox-static
for package in bash-static busybox-static; do
  dpkg-deb -x "$work/$package"_*.deb "$work/$package"
  install -D -m 644 "$work/$package/usr/share/doc/$package/copyright" "$system/usr/share/doc/$package/copyright"
  # The GPL obliges whoever publishes the image to offer the source of exactly this version.
  dpkg-deb -f "$work/$package"_*.deb Package Version Source Built-Using >"$system/usr/share/doc/$package/version"
done
install "$(find "$work/bash-static" -type f -path '*/bin/bash-static')" "$system/usr/bin/bash"
install "$(find "$work/busybox-static" -type f -path '*/bin/busybox')" "$system/usr/bin/busybox"
for applet in sh '[' awk basename cat chmod cp cut date df dirname du echo env false find grep head hostname id kill ln ls mkdir mv nc \
  netstat nslookup printf ps rm sed seq sleep sort tail tar tee test timeout touch tr true uname vi wc wget which xargs; do
  ln -sf busybox "$system/usr/bin/$applet"
done
ln -sfn usr/bin "$system/bin"

# The Kafka modules of Testcontainers call these paths of Apache's and Confluent's images, and edit configure and ensure.
install "$here/launch.sh" "$system/usr/bin/millrace-launch"
mkdir -p "$scripts/etc/kafka/docker" "$scripts/etc/confluent/docker"
for path in kafka/docker/run confluent/docker/run confluent/docker/launch; do
  ln -sf /usr/bin/millrace-launch "$scripts/etc/$path"
done
for path in configure ensure bash-config; do
  install -m 775 "$here/unneeded.sh" "$scripts/etc/confluent/docker/$path"
done
chmod g+w "$scripts/etc/confluent/docker"
install "$here/unneeded.sh" "$system/usr/bin/kafka-storage"
install "$here/unneeded.sh" "$system/usr/bin/zookeeper-server-start"
