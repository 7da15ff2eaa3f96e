# shellcheck shell=bash
# What scripts that run Apache Kafka's programs share. Their first argument is the broker.
addr=$1
command -v javac >/dev/null || { echo "not run: no javac"; exit 0; }
[ -n "$(ls "${KAFKA_CLASSPATH%/\*}" 2>/dev/null)" ] || { echo "not run: setup.sh java did not bring the jars"; exit 0; }
status=0
tmp=$(mktemp -d)
jvm=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Djava.io.tmpdir="$tmp" -cp "$KAFKA_CLASSPATH:$tmp")

finish() {
  local code=$?
  jobs -p | xargs -r kill -9 2>/dev/null
  rm -rf "$tmp"
  exit $((code | status))
}
trap finish EXIT

# tool CLASS ARGUMENT... runs one of org.apache.kafka.tools against the broker.
tool() { timeout 120 "${jvm[@]}" "org.apache.kafka.tools.$1" --bootstrap-server "$addr" "${@:2}" 2>&1 | grep -v -i slf4j; }

# has WHAT TEXT PATTERN
has() {
  if grep -q -E -- "$3" <<<"$2"; then echo "ok $1"; return; fi
  echo "FAIL $1: got '$(head -c 600 <<<"$2" | tr '\n' '~')', want '$3'"
  status=1
}

# eventually WHAT PATTERN COMMAND... repeats the command until it prints the pattern.
eventually() {
  local out
  for _ in $(seq 30); do
    out=$("${@:3}")
    grep -q -E -- "$2" <<<"$out" && break
  done
  has "$1" "$out" "$2"
}
