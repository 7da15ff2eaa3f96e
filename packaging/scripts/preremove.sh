#!/bin/sh
# dpkg passes "remove" and rpm 0, unless this is an upgrade.
set -e
case $1 in
remove | 0)
  if [ -d /run/systemd/system ]; then systemctl stop millrace.service; fi
  rm -f /etc/systemd/system/multi-user.target.wants/millrace.service
  ;;
esac
