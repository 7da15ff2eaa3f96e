# Kafka Streams and Kafka Connect, which keep their state in compacted topics.
addr=$1
command -v javac >/dev/null || { echo "not run: no javac"; exit 0; }
[ -n "$(ls "${KAFKA_CLASSPATH%/\*}" 2>/dev/null)" ] || { echo "not run: setup.sh java did not bring the jars"; exit 0; }
status=0
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
javac -cp "$KAFKA_CLASSPATH" -d "$tmp" "$(dirname "$0")/Changelogs.java" || exit 1
for what in streams connect; do
  timeout 280 java -Djava.io.tmpdir="$tmp" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$KAFKA_CLASSPATH:$tmp" Changelogs "$addr" "script-$what-$$-$RANDOM" "$what" 2>"$tmp/stderr" ||
    { echo "FAIL $what: status $? $(grep -v -i slf4j "$tmp/stderr" | tail -n 3 | head -c 300 | tr '\n' '~')"; status=1; }
done
exit $status
