#!/usr/bin/env bash
# setup.sh VERSION DIR: fetches the jars of that version of Kafka and compiles the harness against them, unless DIR is up to date.
# DIR/classpath then lists the jars, and DIR/harness.jar is the agent.
set -euo pipefail
version=$1
out=$(realpath -m "$2")
cd "$(dirname "$0")"
for tool in java javac jar mvn; do
  command -v "$tool" >/dev/null || { echo "Kafka's tests need Java 17 or newer and Maven, but $tool is missing" >&2; exit 1; }
done
mkdir -p "$out"
exec 9>"$out/lock"
flock 9
brief=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

stale() { # stale NAME FILE...: whether the files have changed since the step NAME last succeeded
  stamp=$(cat "${@:2}" | sha256sum)
  [[ $(cat "$out/$1.stamp" 2>/dev/null) != "$stamp" ]]
}

resolve() {
  MAVEN_OPTS="${brief[*]} ${MAVEN_OPTS:-}" mvn -B -q -f "poms/$version.xml" dependency:build-classpath -Dmdep.outputFile="$out/classpath"
}
if stale classpath poms/parent.xml "poms/$version.xml" || ! tr : '\0' <"$out/classpath" | xargs -0 ls >/dev/null 2>&1; then
  resolve || resolve # A download that failed is tried once more.
  echo "$stamp" >"$out/classpath.stamp"
fi

sources=(harness/common/*.java "harness/$version"/*.java)
[[ $version == 3.* ]] || sources+=(harness/broker/*.java)
if stale harness "${sources[@]}" harness/*.properties "$out/classpath" setup.sh; then
  rm -rf "$out/classes"
  # The manifests of some jars name files that Maven keeps elsewhere, which is all that the check of paths would report.
  javac "${brief[@]/#/-J}" --release 17 -proc:none -Xlint:all,-path -Werror -cp "$(<"$out/classpath")" -d "$out/classes" "${sources[@]}"
  cp harness/*.properties "$out/classes"
  echo 'Premain-Class: harness.Agent' >"$out/manifest"
  jar --create --file "$out/new.jar" --manifest "$out/manifest" -C "$out/classes" .
  mv "$out/new.jar" "$out/harness.jar"
  echo "$stamp" >"$out/harness.stamp"
fi
