#!/bin/sh
# stage.sh PROGRAM DIR: lays out in DIR the content of a release archive. PROGRAM must run on this host.
set -eu
umask 022
program=$1 dir=$2 src=$(dirname "$0")/..

completion() {
  mkdir -p "$(dirname "$dir/share/$2")"
  "$program" completion "$1" >"$dir/share/$2"
}

install -D "$program" "$dir/bin/millrace"
install "$src/packaging/install.sh" "$dir"
install -m 644 "$src/cmd/millrace/millrace.service" "$src/cmd/millrace/broker.properties" "$dir"
install -D -m 644 -t "$dir/share/doc/millrace" "$src/LICENSE" "$src"/*.md
for pages in docs docs/reference docs/contributing docs/images; do
  install -D -m 644 -t "$dir/share/doc/millrace/$pages" "$src/$pages"/*.*
done
install -D -m 644 -t "$dir/share/doc/millrace/test" "$src/test/behaviour.md" # The manual links to it.
for part in . files templates; do
  find "$src/packaging/helm/millrace/$part" -maxdepth 1 -type f -exec install -D -m 644 -t "$dir/share/millrace/chart/$part" {} +
done
"$program" docs man "$dir/share/man/man1"
completion bash bash-completion/completions/millrace
completion zsh zsh/site-functions/_millrace
completion fish fish/vendor_completions.d/millrace.fish
