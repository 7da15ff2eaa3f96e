#!/bin/sh
# The data in /var/lib/millrace is kept, even by a purge.
set -e
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
