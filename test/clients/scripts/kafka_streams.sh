#!/usr/bin/env bash
# Kafka Streams with group.protocol=streams, and StreamsGroupCommand. The broker must allow sessions of 6 s.
# shellcheck source-path=SCRIPTDIR source=lib/java.sh
. "$(dirname "$0")/lib/java.sh"
javac -cp "$KAFKA_CLASSPATH" -d "$tmp" "$(dirname "$0")/WordCount.java" || exit 1
for guarantee in at_least_once exactly_once_v2; do
  app="script-streams-$$-$RANDOM"
  timeout 200 "${jvm[@]}" WordCount "$addr" "$app" "$guarantee" check 2>"$tmp/stderr" ||
    has "$guarantee" "status $? $(grep -v -i slf4j "$tmp/stderr" | tail -n 5)" "^status 0"
done

groups() { tool streams.StreamsGroupCommand "$@"; }
eventually "killed members are removed" Empty groups --describe --group "$app" --state
"${jvm[@]}" WordCount "$addr" "$app" "$guarantee" run >/dev/null 2>&1 &
member=$!
eventually state "$app .* Stable +2" groups --describe --group "$app" --state
has list "$(groups --list --state)" "$app +Stable"
has GroupsCommand "$(tool GroupsCommand --list)" "$app +Streams +streams"
has members "$(groups --describe --group "$app" --members --verbose)" "$app .* ACTIVE: *0:\[[0-9,]+\]; *1:\[[0-9,]+\];.*TARGET-ACTIVE"
has offsets "$(groups --describe --group "$app" --offsets --verbose)" "$app +$app-lines +0 +[0-9]+ .* 0 *$"
has "reset with members" "$(groups --reset-offsets --group "$app" --all-input-topics --to-earliest --execute)" "inactive|not empty|Stable"
has "delete with members" "$(groups --delete --group "$app")" "not EMPTY|not empty|GroupNotEmpty"
kill "$member"
eventually empty Empty groups --describe --group "$app" --state
has reset "$(groups --reset-offsets --group "$app" --input-topic "$app-lines" --to-earliest --execute)" "$app +$app-lines +0 +0"
has "delete offsets" "$(groups --delete-offsets --group "$app" --input-topic "$app-lines")" "$app-lines .*Successful"
has delete "$(groups --delete --group "$app" --delete-all-internal-topics)" "successful"
has "internal topics are deleted" "$(tool TopicCommand --list | grep -c "^$app-counts")" "^0$"
