#!/bin/sh
# rootfs.sh BINARY SYSTEM VOLUMES: lays out the container image's files in two trees, those of root and those of the
# broker's user. A new volume takes the owner of the directory that it covers, hence the places of Kafka's images too.
set -eu
umask 022
install -D "$1" "$2/millrace"
mkdir -p "$2/etc/ssl/certs" "$2/usr/bin" "$2/tmp" "$3/data" "$3/bitnami/kafka/data" "$3/var/lib/kafka/data"
chmod 1777 "$2/tmp"
chmod -R g+w "$3"/* # OpenShift runs a container as a random user of group 0.
ln -sf /millrace "$2/usr/bin/millrace"
"${GO:-go}" run ./packaging/roots >"$2/etc/ssl/certs/ca-certificates.crt"
printf '%s\n' root:x:0:0::/: millrace:x:65532:65532::/data: >"$2/etc/passwd"
printf '%s\n' root:x:0: millrace:x:65532: >"$2/etc/group"
