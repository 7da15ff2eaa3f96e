#!/bin/sh
# A first installation starts nothing: the first start fixes the node's id and cluster, so the settings come first.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart millrace.service || echo "millrace did not restart: see journalctl -u millrace" >&2
fi
case "$1:${2:-}" in
configure: | 1:) echo "Settings are in /etc/millrace/broker.properties. Start with: systemctl enable --now millrace" ;;
esac
