#!/bin/sh
# Installs the files beside this script below DESTDIR and PREFIX, or removes them. Settings and data are always kept.
# Nothing is written outside the prefix, except that /usr and /usr/local have their settings in /etc, and their service enabled there.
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
prefix=${prefix%/}
to=$root$prefix unit=$prefix/lib/systemd/system/millrace.service hosts_unit=/etc/systemd/system/millrace.service

# systemd looks for units only in these prefixes.
is_system() { [ "$prefix" = /usr ] || [ "$prefix" = /usr/local ]; }

if is_system; then
  settings=/etc/millrace/broker.properties service=millrace
else
  settings=$prefix/etc/millrace/broker.properties service="'$unit'"
fi

with_unit() { [ -n "$root" ] || [ "$(id -u)" = 0 ]; }

manage() {
  if is_system && [ -z "$root" ] && [ -d /run/systemd/system ]; then systemctl "$@"; fi
}

starts_this_program() { grep -qsF -e "=\"$prefix/bin/millrace\"" -e "=$prefix/bin/millrace " "$root$1"; }

put() {
  { mkdir -p "$to/bin" && [ -w "$to/bin" ]; } || fail "cannot write to $to: use sudo, or set PREFIX=\$HOME/.local"
  install "$here/bin/millrace" "$to/bin/millrace"
  rm -rf "$to/share/millrace/chart" # Helm would render a template that an earlier release has left.
  (cd "$here" && find share -type f) | while read -r file; do
    install -D -m 644 "$here/$file" "$to/$file"
  done
  echo "installed $to/bin/millrace"
  with_unit || return 0
  mkdir -p "$(dirname "$root$unit")"
  sed "s|^ExecStart=.*|ExecStart=\"$prefix/bin/millrace\" serve --config \"$settings\"|" "$here/millrace.service" >"$root$unit"
  [ -e "$root$settings" ] || install -D -m 644 "$here/broker.properties" "$root$settings"
  manage daemon-reload
  if [ -f "$root$hosts_unit" ] && [ ! -L "$root$hosts_unit" ]; then
    echo "$hosts_unit was left as it is, and overrides $unit until you delete it"
  fi
  echo "settings are in $settings; start the service with: systemctl enable --now $service"
}

remove() {
  [ -e "$to/bin/millrace" ] || echo "there is no $to/bin/millrace: was it installed with another PREFIX?" >&2
  if ! is_system && starts_this_program "$hosts_unit"; then
    fail "the host's service uses $prefix: first run 'systemctl disable --now millrace', and delete $hosts_unit if it is still there"
  fi
  # The unit in effect may belong to an installation with another prefix.
  for active in "$hosts_unit" /usr/local/lib/systemd/system/millrace.service "$unit"; do
    [ ! -e "$root$active" ] || break
  done
  if is_system && with_unit && starts_this_program "$active"; then
    manage disable --now millrace.service
    rm -f "$root$active" "$root/etc/systemd/system/multi-user.target.wants/millrace.service"
  fi
  if with_unit && [ -e "$root$unit" ]; then
    rm "$root$unit"
    echo "kept $settings and /var/lib/millrace"
  fi
  if with_unit; then manage daemon-reload; fi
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
