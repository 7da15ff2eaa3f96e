# Sources are relative to the work directory of dist.sh.
name: millrace
arch: ${ARCH}
version: ${RELEASE}
version_schema: none
section: net
maintainer: ${MAINTAINER}
description: |-
  Kafka-compatible message broker
  One static binary with the broker and its command line tools.
license: Apache-2.0
contents:
  - {src: stage/bin/millrace, dst: /usr/bin/millrace}
  - {src: millrace.service, dst: /usr/lib/systemd/system/millrace.service}
  - {dst: /etc/millrace, type: dir}
  - {src: stage/broker.properties, dst: /etc/millrace/broker.properties, type: config|noreplace}
  - {src: man1/*, dst: /usr/share/man/man1/}
  - {src: stage/share/doc/millrace, dst: /usr/share/doc/millrace, type: tree}
  - {src: stage/share/millrace, dst: /usr/share/millrace, type: tree}
  - {src: stage/share/doc/millrace/LICENSE, dst: /usr/share/doc/millrace/copyright, packager: deb}
  - {src: stage/share/bash-completion/completions/millrace, dst: /usr/share/bash-completion/completions/millrace}
  - {src: stage/share/fish/vendor_completions.d/millrace.fish, dst: /usr/share/fish/vendor_completions.d/millrace.fish}
  - {src: stage/share/zsh/site-functions/_millrace, dst: /usr/share/zsh/vendor-completions/_millrace, packager: deb}
  - {src: stage/share/zsh/site-functions/_millrace, dst: /usr/share/zsh/site-functions/_millrace, packager: rpm}
scripts:
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh
rpm:
  buildhost: localhost
