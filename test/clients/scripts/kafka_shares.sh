#!/usr/bin/env bash
# Apache Kafka's share consumers in both acquire modes, and ShareGroupCommand.
# shellcheck source-path=SCRIPTDIR source=lib/java.sh
. "$(dirname "$0")/lib/java.sh"
topic="script-shares-$$-$RANDOM"
groups() { tool consumer.group.ShareGroupCommand "$@"; }
rewind() { groups --reset-offsets --group "$1" --topic "$topic" --to-earliest --execute; }
lag() { groups --describe --group "$1" --offsets | awk -v g="$1" '$1 == g {start += $4; lag += $5} END {print start "/" lag}'; }

# Batches of hundreds of records, half of them compressed, of which a consumer takes 7 at a time.
tool TopicCommand --create --topic "$topic" --partitions 1 --replication-factor 1 >/dev/null
seq 0 599 | tool ConsoleProducer --topic "$topic" >/dev/null
seq 600 1199 | tool ConsoleProducer --topic "$topic" --compression-codec gzip >/dev/null

for mode in batch_optimized record_limit; do
  printf '%s\n' share.acquire.mode=$mode max.poll.records=7 >"$tmp/config"
  group="$topic-console-$mode"
  has "$mode reset of a new group" "$(rewind "$group")" "$group +$topic +0 +0"
  has "$mode console" "$(tool consumer.ConsoleShareConsumer --topic "$topic" --group "$group" --command-config "$tmp/config" --max-messages 1200 |
    grep -E '^[0-9]+$' | sort -n | cksum)" "^$(seq 0 1199 | cksum)$"
  eventually "$mode console leaves no lag" "^1200/0$" lag "$group"

  # Of four records, one is released until its fifth delivery, and one is renewed and so polled twice.
  group="$topic-verifiable-$mode"
  tool VerifiableShareConsumer --topic "$topic" --group-id "$group" --command-config "$tmp/config" --offset-reset-strategy earliest --verbose \
    --acknowledgement-mode sync --ack-pattern accept,release,reject,renew --max-messages 2700 >"$tmp/events"
  has "$mode verifiable" "$(grep '"record_data"' "$tmp/events" | grep -o '"value":"[0-9]*' | cut -d'"' -f4 |
    awk '{n[$1 % 4]++} END {print n[0], n[1], n[2], n[3]}')" "^300 1500 300 600$"
  has "$mode verifiable has no failed acknowledgement" "$(grep -c '"success":false' "$tmp/events")" "^0$"
  eventually "$mode verifiable leaves no lag" "^1200/0$" lag "$group"
done

"${jvm[@]}" org.apache.kafka.tools.consumer.ConsoleShareConsumer --bootstrap-server "$addr" --topic "$topic" --group "$group" >/dev/null 2>&1 &
member=$!
eventually state "$group .* Stable +1" groups --describe --group "$group" --state
has members "$(groups --describe --group "$group" --members --verbose)" "$group .*/127.0.0.1 .*$topic:0"
has list "$(groups --list --state)" "$group +Stable"
has GroupsCommand "$(tool GroupsCommand --list)" "$group +Share +share"
has "reset with members" "$(rewind "$group")" "not empty"
has "delete with members" "$(groups --delete --group "$group")" "not EMPTY|not empty|GroupNotEmpty"
kill "$member"
eventually empty Empty groups --describe --group "$group" --state
has reset "$(rewind "$group")" "$group +$topic +0 +0"
has "after it" "$(lag "$group")" "^0/1200$"
has "delete offsets" "$(groups --delete-offsets --group "$group" --topic "$topic")" "$topic +Successful"
has delete "$(groups --delete --group "$group")" "successful"
has gone "$(groups --describe --group "$group")" "does not exist|not found"
