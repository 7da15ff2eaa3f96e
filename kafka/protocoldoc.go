package kafka

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

const protocolHead = `# The Kafka protocol

Generated from the table of APIs that the broker answers from; do not edit.

An API is listed, here and in ApiVersions, only when it is answered in every version of its range as Apache
Kafka 4.4 answers it. Everything else is refused by closing the connection. Produce and Fetch run on the event
loops; the others run on workers, after an estimate of the memory that they will take has been counted against
the bytes in flight. "Flexible" is the first version with compact types and tagged fields.

| key | API | versions | flexible | runs on | [right](access.md#acls) | notes |
|--:|---|---|---|---|---|---|
`

const protocolTail = `
## Limits

- A frame is at most socket.request.max.bytes long, an array holds at most 1,000,000 elements, a struct at most
  10,000 tagged fields; lengths and counts that reach beyond the frame are malformed. Each of these closes the
  connection before anything is allocated.
- A frame above 16 MiB takes memory as its bytes arrive and frees it as they are stored or decoded. On top of that come
  the response, the batch that is being stored, and the structures for each element that the request names.
- A request that would take more memory than half of queued.max.request.bytes closes the connection, which the log tells.
  By default CreateTopics may name some 70,000 topics, and DescribeConfigs some 40,000.
  A request that does not fit at the moment waits; after a second, one such request at a time may exceed the limit.
- Answers that wait for slow readers stay within queued.max.request.bytes, but for small ones: an answer of more than 64 KiB
  that is larger than half of what is left of it closes its connection instead, and one to a Fetch is made smaller.
- A Produce response lists every bad record of a refused batch (KIP-467), up to 1,000,000 per request, the first 1,000
  with a message. Beyond that, or while queued.max.request.bytes is used up, it lists the first of each batch and gives
  the count in the error message. Records after one with a wrong length cannot be checked.
- One Metadata request creates at most 1,000 topics; for others it answers LEADER_NOT_AVAILABLE, and clients
  ask again.
- DescribeTopicPartitions lists at most max.request.partition.size.limit partitions and then gives a cursor.

## Shutdown

On SIGTERM the broker stops reading and answers every request that it has read: a waiting Fetch at once with the records
there are, a waiting JoinGroup or SyncGroup with NOT_COORDINATOR, a Produce when it is stored. A client that reads none of
its pending responses for 250 ms is disconnected, and any other after 5 s.

## Where answers differ from Apache Kafka 4.4

- Metadata answers with the topic that it has just created, where Kafka answers UNKNOWN_TOPIC_OR_PARTITION until
  a later request. An entry that is wrong in itself gets INVALID_REQUEST alone; Kafka fails the whole request.
- CreateTopics answers NONE only when the logs of the topic can be used.
- Of the features that Kafka finalizes ApiVersions announces those of groups and transactions. Every broker adds millrace.version, its feature level.
- Any node answers any admin request, and sees what other nodes have acknowledged. Without a quorum, reads show what the
  node knows and changes end with REQUEST_TIMED_OUT.
- ListOffsets answers INVALID_REQUEST where the isolation level is unknown, IncrementalAlterConfigs where the
  operation is; Kafka answers UNKNOWN_SERVER_ERROR.
- DescribeConfigs, AlterConfigs and IncrementalAlterConfigs know topics, groups and this broker, the first and the last its
  loggers besides. Client metrics have no configs.
- AlterClientQuotas takes addresses for ip, no names of hosts, at most 10,000 entities, and names of at most 256 bytes. An
  entity that stands in the request again is refused there, as is one with a part that it has twice; Kafka makes the first
  change of the former and answers with an error, and takes the latter.
- Of a fetch that takes its client over its quota the records are sent, and the client waits; one that comes while the
  client has to wait is answered without records. Kafka sends those of neither.
- DescribeConfigs answers INVALID_REQUEST for a resource that is named again; DescribeProducers answers a
  partition that is named again once.
- AlterConfigs refuses a resource that is named twice, and unknown broker settings; Kafka never answers the
  first and accepts the second.
`

// WriteProtocol writes docs/reference/protocol.md: the table of APIs with what is particular to each.
func WriteProtocol(w io.Writer) error {
	list := new(Server).apis()
	slices.SortFunc(list, func(a, b api) int { return cmp.Compare(a.key, b.key) })
	out := []byte(protocolHead)
	for _, a := range list {
		runs := "worker"
		if a.class == onLoop {
			runs = "event loop"
		}
		out = fmt.Appendf(out, "| %d | %s | %s | %s | %s | %s | %s |\n",
			a.key, a.name, versionRange(a.min, a.max), fromVersion(a.flexible), runs, a.needs.text, a.note)
	}
	out = append(out, protocolTail...)
	if _, err := w.Write(out); err != nil {
		return fmt.Errorf("write protocol table: %w", err)
	}
	return nil
}

func versionRange(first, last int16) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

func fromVersion(version int16) string {
	if version < 0 {
		return "none"
	}
	return fmt.Sprintf("%d", version)
}
