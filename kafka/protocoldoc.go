package kafka

import (
	"fmt"
	"io"

	"millrace/kafka/adminapi"
	"millrace/kafka/groupapi"
	"millrace/kafka/legacy"
)

const protocolHead = `# The Kafka protocol

Generated from the broker's table of APIs; do not edit.

An API is listed, here and in ApiVersions, only if the broker answers every version in its range as Apache Kafka 4.4
does. "Old" are the further versions that it answers as Kafka 3.9 does, for [old clients](compatibility.md#old-clients). Any other request
closes the connection, with a warning in the log. A request that runs on a worker starts once its estimated memory fits into
queued.max.request.bytes. "Flexible" is the first version with compact types and tagged fields.
[Compatibility](compatibility.md) lists where answers differ from Kafka's.

| key | API | versions | old | flexible | runs on | [permission](../access.md#acls) | notes |
|--:|---|---|---|---|---|---|---|
`

const privateTagsHead = `
## Private tagged fields

The millrace command uses these tagged fields, which Kafka does not define. They exist in flexible versions only, and clients
that do not know them skip them. A field that has a request side is returned only if the request carries the tag.

| API | place | tag | type | meaning |
|---|---|--:|---|---|
`

// privateTag documents one place where millrace adds a tagged field to a Kafka message.
type privateTag struct {
	api, place        string
	tag               uint32
	encoding, meaning string
}

// privateTags lists the private tagged fields by API key, each request side before its response side.
func privateTags() []privateTag {
	const (
		logDirs, streams, shares = "DescribeLogDirs", "StreamsGroupDescribe", "DescribeShareGroupOffsets"
		partition                = "response, each partition"
		likewise                 = "request (empty), response"
	)
	return []privateTag{
		{"AlterReplicaLogDirs", "request", adminapi.MoveRateTag, "INT64", "the throttle of its moves, in bytes per second"},
		{logDirs, "request", adminapi.LoadTag, "empty", "asks for the figures by which moves are planned"},
		{logDirs, "response, each directory", adminapi.LoadTag, "three INT64",
			"the device of its file system, the bytes that can be written until it is full, and the bytes that await removal"},
		{logDirs, "response, each directory", adminapi.FileSystemTag, "32 bytes", "equal for directories that share a file system"},
		{logDirs, "request", adminapi.UnwritableTag, "empty", "has each disk tried with a write"},
		{logDirs, "response, each directory", adminapi.UnwritableTag, "text", "why it takes no writes now, if so"},
		{logDirs, "request", adminapi.EvictableTag, "empty", "asks what a filling disk could evict now"},
		{logDirs, partition, adminapi.EvictableTag, "INT64", "those bytes, if there are any"},
		{logDirs, partition, adminapi.LoadTag, "two INT64", "running totals of the bytes written, and of those fetched by consumers"},
		{logDirs, "request", adminapi.TierTag, "empty", "asks for reports on tiered storage"},
		{logDirs, "response", adminapi.TierTag, "JSON",
			"the state of the broker's object store, if it has one, and damage to the local records of tiered partitions"},
		{logDirs, partition, adminapi.TierTag, "JSON", "the upload state of a tiered partition that this broker leads"},
		{logDirs, "request", adminapi.DamageTag, "empty", "asks for reports on damage"},
		{logDirs, "response", adminapi.DamageTag, "JSON", "for each data directory, the progress of its scrubber and its damaged records"},
		{logDirs, "request", adminapi.UploadTag, "text",
			fmt.Sprintf("runs one step of an on-demand backup: `%s`, `%s` or `%s`; needs ALTER on the cluster",
				adminapi.UploadRecords, adminapi.UploadCheckpoint, adminapi.UploadState)},
		{logDirs, "response", adminapi.UploadTag, "text", "why the step failed; empty on success"},
		{"ElectLeaders", "request", adminapi.MaintenanceTag, "JSON", "begins or ends the maintenance of a node, in place of an election"},
		{"ElectLeaders", "response", adminapi.MaintenanceTag, "text", "why that failed; empty on success"},
		{"ElectLeaders", "request", adminapi.UnpinTag, "text", "a topic whose pins are to be lifted, in place of an election"},
		{"ElectLeaders", "response", adminapi.UnpinTag, "text", "why that failed; empty on success"},
		{"AlterPartitionReassignments", "request", adminapi.MoveRateTag, "INT64", "the throttle of its moves, in bytes per second"},
		{"AlterPartitionReassignments", "request", adminapi.PlannedTag, "empty", "lets self-healing move these replicas again"},
		{"ListPartitionReassignments", partition, adminapi.MoveRateTag, "INT64", "the throttle of the move, if it has one"},
		{"DescribeCluster", "response", adminapi.TagUnprotected, "JSON",
			"by node id, the security measures that a broker lacks although another enforces them; " +
				"sent only if there are any and the client may describe the cluster"},
		{"DescribeCluster", "request", adminapi.TagFindings, "empty", "asks for the nodes' faults; needs DESCRIBE on the cluster"},
		{"DescribeCluster", "response", adminapi.TagFindings, "JSON",
			"by node id, the stalled disks, followers and links and the clock skew that it reports"},
		{"DescribeCluster", likewise, adminapi.TagUnserved, "JSON", "by node id, the offline partitions whose logs it cannot open"},
		{"DescribeCluster", likewise, adminapi.TagRooms, "JSON", "by node id, its partition budget"},
		{"DescribeCluster", likewise, adminapi.TagMaintenance, "JSON", "the nodes in maintenance, and whether they may stop"},
		{"DescribeCluster", likewise, adminapi.TagHealing, "JSON", "the state of self-healing, under the controller's id"},
		{"DescribeCluster", likewise, adminapi.TagPins, "JSON", "the pinned partitions by topic, under the id of the node that answers"},
		{"DescribeCluster", likewise, adminapi.TagAdminEndpoint, "JSON",
			"the URL at which the answering node's admin endpoint listens, under its id; needs no permission"},
		{"OffsetFetch", "request, each group", groupapi.ProgressTag, "INT8",
			"asks for the group's verdict; if 1, also for those of its partitions"},
		{"OffsetFetch", "response, each group", groupapi.ProgressTag, "JSON", "the verdict on the topics that the client may describe"},
		{streams, "request", groupapi.StreamsStatusTag, "empty", "asks for the status of each group"},
		{streams, "response, each group", groupapi.StreamsStatusTag, "text", "why the group is NotReady; empty in other states"},
		{shares, "request, each group", QueueStatusTag, "empty", "asks for the delivery status"},
		{shares, partition, QueueStatusTag, "JSON",
			"start offset, lag, the numbers of locked and retrying records and of pending dead letters, and any problem"},
	}
}

const protocolTail = `
"Text" and "JSON" are UTF-8 and fill the whole field, without a length of their own.

## Limits

- A frame is at most socket.request.max.bytes long, an array holds at most 1,000,000 elements, and a struct at most
  10,000 tagged fields. A request that exceeds one of these, or has a length or count that reaches beyond its frame,
  closes the connection before anything is allocated.
- A frame above 16 MiB takes memory as its bytes arrive, and frees it as they are stored or decoded. The response, the
  batch that is being stored and the structures for each element of the request take additional memory.
- A request that would take more memory than half of queued.max.request.bytes closes the connection, and the broker logs
  that. By default CreateTopics may name about 70,000 topics, and DescribeConfigs about 40,000.
  A request or batch that does not fit at the moment waits, and the oldest may exceed the limit.
- Responses that wait for slow readers stay within queued.max.request.bytes, apart from those of up to 64 KiB. A larger
  response that exceeds half of the remaining room closes its connection, except that a Fetch response is made smaller,
  down to a first batch of 132 KiB. A larger batch is [streamed](limits.md#large-records).
- A Produce response lists every bad record of a refused batch (KIP-467), up to 1,000,000 per request, the first 1,000
  with a message. Beyond that, or while queued.max.request.bytes is used up, it lists the first of each batch and gives
  the count in the error message. Records after one with a wrong length cannot be checked.
- One Metadata request creates at most 1,000 topics. The others get LEADER_NOT_AVAILABLE, and clients ask again.
- DescribeTopicPartitions lists at most max.request.partition.size.limit partitions and then returns a cursor.

## Shutdown

On SIGTERM the broker stops reading and answers every request that it has read: a waiting Fetch at once with the available
records, a waiting JoinGroup or SyncGroup with NOT_COORDINATOR, and a Produce when it is stored. A client that reads none of
its pending responses for 250 ms is disconnected, and any other after 5 s.
`

// WriteProtocol writes docs/reference/protocol.md: the tables of APIs and private tagged fields, and the notes on them.
func WriteProtocol(w io.Writer) error {
	list := new(Server).apis()
	out := []byte(protocolHead)
	for _, a := range list {
		runs := "worker"
		if a.class == onLoop {
			runs = "event loop"
		}
		old := ""
		if oldest := legacy.Oldest(a.key, a.min); oldest < a.min {
			old = versionRange(oldest, a.min-1)
		}
		out = fmt.Appendf(out, "| %d | %s | %s | %s | %s | %s | %s | %s |\n",
			a.key, a.name, versionRange(a.min, a.max), old, fromVersion(a.flexible), runs, a.needs.text, a.note)
	}
	out = append(out, privateTagsHead...)
	for _, t := range privateTags() {
		out = fmt.Appendf(out, "| %s | %s | %d | %s | %s |\n", t.api, t.place, t.tag, t.encoding, t.meaning)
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
