#!/bin/sh
# image.sh ARCHIVE LICENSES ARCH=BINARY...: writes the container image as an OCI archive, without a container engine.
# IMAGE_NAME=millrace-shell selects the image with a shell.
# RELEASE and SOURCE_DATE_EPOCH are those of dist.sh. The image's settings repeat those of cmd/millrace/Dockerfile.
set -eu
name=${IMAGE_NAME:-millrace} archive=$1 licenses=$2 work=$(mktemp -d)
shift 2
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/oci/blobs/sha256"
oci=application/vnd.oci.image

pack() { # pack DIRECTORY OWNER
  (cd "$1" && tar -c --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner="$2" --group=0 --numeric-owner -- *)
}

# Stores standard input, and prints the fields of its descriptor.
blob() { # blob MEDIA_TYPE
  cat >"$work/blob"
  sum=$(sha256sum <"$work/blob" | cut -d' ' -f1)
  printf '"mediaType":"%s","digest":"sha256:%s","size":%s' "$1" "$sum" "$(wc -c <"$work/blob")"
  mv "$work/blob" "$work/oci/blobs/sha256/$sum"
}

if [ "$name" = millrace-shell ]; then
  start='"WorkingDir":"/tmp","Cmd":["/millrace","serve","--container"]'
else
  start='"Entrypoint":["/millrace"],"Cmd":["serve","--container"],
"Healthcheck":{"Test":["CMD","/millrace","health","--container"],"Interval":5000000000,"StartPeriod":600000000000}'
fi

manifests=
for build in "$@"; do
  platform="\"os\":\"linux\",\"architecture\":\"${build%%=*}\""
  packaging/rootfs.sh "${build#*=}" "$work/0" "$work/65532"
  if [ "$name" = millrace-shell ]; then packaging/shell/rootfs.sh "${build%%=*}" "$work/0" "$work/65532"; fi
  install -D -m 644 "$licenses" "$work/0/usr/share/doc/millrace/THIRD-PARTY-LICENSES"
  layers='' sums=''
  for owner in 65532 0; do
    pack "$work/$owner" "$owner" >"$work/layer"
    sums="$sums,\"sha256:$(sha256sum <"$work/layer" | cut -d' ' -f1)\""
    layers="$layers,{$(gzip -n <"$work/layer" | blob "$oci.layer.v1.tar+gzip")}"
  done
  config=$(
    blob "$oci.config.v1+json" <<EOF
{$platform,"created":"$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)","rootfs":{"type":"layers","diff_ids":[${sums#,}]},
"config":{"User":"65532:65532","Env":["PATH=/usr/bin","MILLRACE_IMAGE=true"],"Volumes":{"/data":{}},
"ExposedPorts":{"9092/tcp":{},"9644/tcp":{}},$start}}
EOF
  )
  manifest=$(echo "{\"schemaVersion\":2,\"mediaType\":\"$oci.manifest.v1+json\",\"config\":{$config},\"layers\":[${layers#,}]}" |
    blob "$oci.manifest.v1+json")
  manifests="$manifests,{$manifest,\"platform\":{$platform}}"
done

index=$(echo "{\"schemaVersion\":2,\"mediaType\":\"$oci.index.v1+json\",\"manifests\":[${manifests#,}]}" | blob "$oci.index.v1+json")
tag=$(echo "$RELEASE" | tr '+~' '--')
names="\"org.opencontainers.image.ref.name\":\"$tag\",\"io.containerd.image.name\":\"localhost/$name:$tag\""
echo "{\"schemaVersion\":2,\"manifests\":[{$index,\"annotations\":{$names}}]}" >"$work/oci/index.json"
echo '{"imageLayoutVersion":"1.0.0"}' >"$work/oci/oci-layout"
pack "$work/oci" 0 >"$archive"
