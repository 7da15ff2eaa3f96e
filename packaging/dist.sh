#!/bin/sh
# Builds archives, packages, the container image and checksums in dist/. `make dist` runs it and sets the variables.
set -eu
umask 022
: "${GO:?}" "${VERSION:?}" "${ARCHS:?}" "${NFPM:?}"
# Package managers must sort 1.2.0~rc1 < 1.2.0 < 1.2.0+4.gCOMMIT.
case ${VERSION#v} in
[0-9]*.*) RELEASE=$(echo "${VERSION#v}" | sed -E 's/-([0-9]+-g|dirty)/+\1/; s/^([0-9.]+)-/\1~/; s/-/./g') ;;
*) echo "VERSION=$VERSION is no version for a package: give one like 1.2.0 or 1.2.0-rc1, or leave it out" >&2 && exit 2 ;;
esac
src=$PWD work=$PWD/dist/work
rm -rf dist
mkdir -p "$work"
trap 'rm -rf "$work"' EXIT

# Every timestamp is the commit's, so that a commit always gives the same bytes.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH RELEASE ARCH CGO_ENABLED=0 TZ=UTC LC_ALL=C

build() {
  [ -e "$work/$1" ] || GOARCH=$1 "$GO" build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o "$work/$1" ./cmd/millrace
}

# The licenses of the linked modules must accompany a binary.
licenses() {
  { echo "Go $("$GO" env GOROOT)" && "$GO" list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/millrace; } |
    sort -u | while read -r module dir; do
    for file in "$dir"/LICEN[CS]E* "$dir"/Licen[cs]e* "$dir"/NOTICE* "$dir"/COPYING*; do
      if [ -f "$file" ]; then printf '\n==== %s\n\n' "$module" && cat "$file"; fi
    done
  done
}

host=$("$GO" env GOHOSTARCH)
build "$host"
GOBIN=$work "$GO" install "$NFPM"
packaging/stage.sh "$work/$host" "$work/stage"
licenses >"$work/stage/share/doc/millrace/THIRD-PARTY-LICENSES"
cp -R "$work/stage/share/man/man1" packaging/scripts "$work"
gzip -9n "$work"/man1/*
sed 's|/usr/local/bin|/usr/bin|' cmd/millrace/millrace.service >"$work/millrace.service"

for ARCH in $ARCHS; do
  build "$ARCH"
  install "$work/$ARCH" "$work/stage/bin/millrace"
  find "$work" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
  name=millrace-$RELEASE-linux-$ARCH
  tar -czf "dist/$name.tar.gz" -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --transform "s/^stage/$name/" stage
  for format in deb rpm; do
    (cd "$work" && ./nfpm package --config "$src/packaging/nfpm.yaml" --packager "$format" --target "$src/dist")
  done
  set -- "$@" "$ARCH=$work/$ARCH"
done
for image in ${IMAGES:-millrace}; do
  IMAGE_NAME=$image packaging/image.sh "dist/$image-$RELEASE-oci.tar" "$work/stage/share/doc/millrace/THIRD-PARTY-LICENSES" "$@"
done
cd dist
sha256sum millrace* | tee SHA256SUMS
