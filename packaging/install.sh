#!/bin/sh
# Installs the files beside this script below DESTDIR and PREFIX, or removes them. Settings and data are always kept.
set -eu
umask 022
here=$(dirname "$0") prefix=${PREFIX:-/usr/local} root=${DESTDIR:-}

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

case $prefix in
/*) ;;
\~/*) prefix=$HOME/${prefix#??} ;;
*) prefix=$PWD/$prefix ;;
esac
to=$root$prefix unit=$root/etc/systemd/system/millrace.service settings=$root/etc/millrace/broker.properties

with_unit() { [ -n "$root" ] || [ "$(id -u)" = 0 ]; }

manage() {
  if [ -z "$root" ] && [ -d /run/systemd/system ]; then systemctl "$@"; fi
}

put() {
  { mkdir -p "$to/bin" && [ -w "$to/bin" ]; } || fail "cannot write to $to: use sudo, or set PREFIX=\$HOME/.local"
  install "$here/bin/millrace" "$to/bin/millrace"
  rm -rf "$to/share/millrace/chart" # Helm would render a template that an earlier release has left.
  (cd "$here" && find share -type f) | while read -r file; do
    install -D -m 644 "$here/$file" "$to/$file"
  done
  echo "installed $to/bin/millrace"
  with_unit || return 0
  mkdir -p "$(dirname "$unit")"
  sed "s|/usr/local/bin/millrace|\"$prefix/bin/millrace\"|" "$here/millrace.service" >"$unit"
  [ -e "$settings" ] || install -D -m 644 "$here/broker.properties" "$settings"
  manage daemon-reload
  echo "settings are in $settings; start the service with: systemctl enable --now millrace"
}

remove() {
  [ -e "$to/bin/millrace" ] || echo "there is no $to/bin/millrace: was it installed with another PREFIX?" >&2
  # The unit may belong to an installation with another prefix.
  if with_unit && grep -qsF -e "=\"$prefix/bin/millrace\"" -e "=$prefix/bin/millrace " "$unit"; then
    manage disable --now millrace.service
    rm -f "$unit" "$root/etc/systemd/system/multi-user.target.wants/millrace.service"
    manage daemon-reload
    echo "kept /etc/millrace and /var/lib/millrace"
  fi
  rm -f "$to/bin/millrace" "$to/share/man/man1/millrace.1" "$to"/share/man/man1/millrace-*.1 \
    "$to/share/bash-completion/completions/millrace" "$to/share/zsh/site-functions/_millrace" \
    "$to/share/fish/vendor_completions.d/millrace.fish"
  rm -rf "$to/share/doc/millrace" "$to/share/millrace/chart"
  rmdir "$to/share/millrace" 2>/dev/null || true # Below ~/.local, a user may keep data there.
}

case $* in
'') put ;;
--uninstall) remove ;;
*) fail "usage: [PREFIX=/usr/local] [DESTDIR=DIR] $0 [--uninstall]" ;;
esac
