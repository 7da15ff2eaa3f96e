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
# The manual links to these.
for file in test/behaviour.md packaging/compose/one-node.yaml packaging/compose/three-nodes.yaml examples/go/main.go examples/go/go.mod \
  examples/go/go.sum examples/java/Orders.java examples/java/pom.xml examples/python/orders.py examples/python/requirements.txt; do
  install -D -m 644 "$src/$file" "$dir/share/doc/millrace/$file"
done
for part in . files templates; do
  find "$src/packaging/helm/millrace/$part" -maxdepth 1 -type f -exec install -D -m 644 -t "$dir/share/millrace/chart/$part" {} +
done
"$program" docs man "$dir/share/man/man1"
completion bash bash-completion/completions/millrace
completion zsh zsh/site-functions/_millrace
completion fish fish/vendor_completions.d/millrace.fish
