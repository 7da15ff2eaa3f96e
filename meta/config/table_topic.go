package config

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	forever   = "9223372036854775807"
	minute    = int64(60_000)
	hour      = 60 * minute
	noCopyLag = "Accepted, and changes nothing: uploads follow millrace.tier.upload.interval.ms."
)

// topicTable lists the configs of topics: those of Apache Kafka 4.4 and 3.9, AcksFsync, CompressAfter and MQTTTopics.
func topicTable() []*Definition {
	var list []*Definition
	list = append(list, topicCompression()...)
	list = append(list, topicMessages()...)
	list = append(list, topicKafka3()...)
	list = append(list, topicRetention()...)
	list = append(list, topicTiering()...)
	list = append(list, topicFlush()...)
	list = append(list, topicCompaction()...)
	list = append(list, topicReplication()...)
	list = append(list, topicMQTT(), topicInternal())
	list = append(list, &Definition{Name: TakesDeadLetters, Type: Bool, Default: "false",
		Doc: "Whether share groups may write their dead letters to the topic."})
	list = append(list, topicWithoutMeaning()...)
	for _, d := range list {
		d.Scope = ScopeTopic
		d.Importance = Medium
		if d.Standing == 0 {
			d.Standing = Effective
		}
	}
	return list
}

// parseTopic resolves every effective row of topicTable into its field.
func (r *Resolver) parseTopic(overrides map[string]string) *Topic {
	value := func(name string) Parsed { return r.topicValue(name, overrides) }
	number := func(name string) int64 { return value(name).Number }
	duration := func(name string) time.Duration { return milliseconds(number(name)) }
	t := &Topic{
		Compression:                 r.compression(overrides),
		OnlyWorthwhile:              r.keepInForce(overrides) == KeepAuto,
		CompressionGzipLevel:        int(number("compression.gzip.level")),
		CompressionLZ4Level:         int(number("compression.lz4.level")),
		CompressionZstdLevel:        int(number("compression.zstd.level")),
		MessageBytesMax:             int(number("max.message.bytes")),
		DecompressedMessageBytesMax: int(number("max.decompressed.message.bytes")),
		LogAppendTime:               value("message.timestamp.type").Text == "LogAppendTime",
		TimestampBeforeMaxMS:        r.timestampBound("message.timestamp.before.max.ms", overrides),
		TimestampAfterMaxMS:         r.timestampBound("message.timestamp.after.max.ms", overrides),
		NoDownconversion:            !value(downconversion).Bool,
		RetentionBytes:              r.raisedRetentionBytes(overrides),
		CompressAfter:               -1,
		RetentionAge:                -1,
		SegmentBytes:                r.segmentBytes(overrides),
		SegmentAge:                  duration("segment.ms"),
		SegmentJitter:               duration("segment.jitter.ms"),
		FlushMessages:               number("flush.messages"),
		FlushInterval:               duration("flush.ms"),
		FlushAlone:                  value(AcksFsync).Bool && !r.throwaway,
		FileDeleteDelay:             duration("file.delete.delay.ms"),
		DeleteRetention:             duration("delete.retention.ms"),
		MinCleanableDirtyRatio:      value("min.cleanable.dirty.ratio").Double,
		MinCompactionLag:            duration("min.compaction.lag.ms"),
		MaxCompactionLag:            duration("max.compaction.lag.ms"),
		TakesDeadLetters:            value(TakesDeadLetters).Bool,
		ClaimsMQTT:                  overrides[MQTTTopics] != "",
		UncleanLeaderElection:       value("unclean.leader.election.enable").Bool,
		LeaderThrottled:             replicaSetOf(value("leader.replication.throttled.replicas").List),
		FollowerThrottled:           replicaSetOf(value("follower.replication.throttled.replicas").List),
	}

	if set := r.search(TopicDefinition(MinInsyncReplicas), overrides); len(set) > 0 {
		t.MinInsyncReplicas = int(set[0].parsed.Number)
	}

	for _, policy := range value("cleanup.policy").List {
		t.CleanupDelete = t.CleanupDelete || policy == "delete"
		t.CleanupCompact = t.CleanupCompact || policy == "compact"
	}
	if age := number(CompressAfter); age >= 0 {
		t.CompressAfter = milliseconds(age)
	}
	if age := number("retention.ms"); age >= 0 {
		t.RetentionAge = milliseconds(age)
	}
	parseTiering(t, value)
	return t
}

func checked(d *Definition, check func(Parsed) error, valid string) *Definition {
	d.Check, d.Valid = check, valid
	return d
}

// numbered defines a numeric setting that has a minimum and no maximum.
func numbered(name string, t Type, defaultValue string, minimum int64, doc string) *Definition {
	check, valid := atLeast(minimum)
	return &Definition{Name: name, Type: t, Default: defaultValue, Check: check, Valid: valid, Doc: doc}
}

// withSynonym names the broker setting that supplies the default of the topic or group config d.
func withSynonym(name string, d *Definition) *Definition {
	d.Synonyms = same(name)
	return d
}

// without marks a setting as accepted but without effect.
func without(d *Definition) *Definition {
	d.Standing = NoMeaning
	return d
}

func same(name string) []Synonym { return []Synonym{{Name: name, Factor: 1}} }

func topicCompression() []*Definition {
	types, typesValid := oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer")
	gzip := func(v Parsed) error {
		if v.Number != -1 && (v.Number < 1 || v.Number > 9) {
			return errors.New("value must be 1 to 9, or -1 for the codec's default")
		}
		return nil
	}
	lz4, lz4Valid := between(1, 17)
	zstd, zstdValid := between(-131072, 22)
	return []*Definition{
		withSynonym(CompressAfter, numbered(CompressAfter, Long, "300000", -1,
			"How long, in milliseconds, records are stored before they are compressed on the disk. Clients get the same records. "+
				"-1 compresses no further records. A compacted topic that MQTT serves must set it itself.")),
		checked(&Definition{Name: CompressionType, Type: String, Default: "producer", Synonyms: same(CompressionType),
			Doc: "The codec of the batches that are stored and fetched. 'producer' keeps the producer's, a codec's name compresses " +
				"batches on arrival, and 'uncompressed' never sends a codec, even of older records. An upgraded installation " +
				"keeps its earlier default."},
			types, typesValid),
		checked(&Definition{Name: "compression.gzip.level", Type: Int, Default: "-1", Synonyms: same("compression.gzip.level"),
			Doc: "The compression level used if compression.type is gzip."}, gzip, "[1,...,9] or -1"),
		checked(&Definition{Name: "compression.lz4.level", Type: Int, Default: "9", Synonyms: same("compression.lz4.level"),
			Doc: "The compression level used if compression.type is lz4. Levels up to 9 use the fast compressor; " +
				"higher ones are slower and compress better."}, lz4, lz4Valid),
		checked(&Definition{Name: "compression.zstd.level", Type: Int, Default: "3", Synonyms: same("compression.zstd.level"),
			Doc: "The compression level used if compression.type is zstd. The nearest level that the encoder " +
				"supports is used."}, zstd, zstdValid),
	}
}

func topicMessages() []*Definition {
	timestamp, timestampValid := oneOf("CreateTime", "LogAppendTime")
	decompressed, decompressedValid := between(1, 2147483639)
	return []*Definition{
		withSynonym("message.max.bytes", numbered("max.message.bytes", Int, strconv.Itoa(messageBytesDefault), 0,
			"The largest batch that a producer may send, in bytes on the wire (after compression, if any).")),
		checked(&Definition{Name: "max.decompressed.message.bytes", Type: Int, Default: strconv.Itoa(decompressedBytesDefault),
			Synonyms: same("max.decompressed.message.bytes"),
			Doc: "The largest size of a record after decompression, in bytes; a larger record is refused as invalid. " +
				"millrace.produce.decoded.bytes.max also limits the whole batch."},
			decompressed, decompressedValid),
		checked(&Definition{Name: "message.timestamp.type", Type: String, Default: "CreateTime",
			Synonyms: same("log.message.timestamp.type"),
			Doc: "Whether a record keeps the time that its producer gave it (CreateTime) or gets the time of its append " +
				"(LogAppendTime)."},
			timestamp, timestampValid),
		withSynonym("log.message.timestamp.before.max.ms", numbered("message.timestamp.before.max.ms", Long, forever, 0,
			"How far a record's timestamp may be behind the broker's clock; an older record is refused. It applies only to CreateTime.")),
		withSynonym("log.message.timestamp.after.max.ms", numbered("message.timestamp.after.max.ms", Long, "3600000", 0,
			"How far a record's timestamp may be ahead of the broker's clock; a later record is refused. It applies only to CreateTime.")),
	}
}

func topicRetention() []*Definition {
	orNone, orNoneValid := atLeast(-1)
	list := []*Definition{
		checked(&Definition{Name: "cleanup.policy", Type: List, Default: "delete", Synonyms: same("log.cleanup.policy"),
			Doc: "What happens to old segments: 'delete' removes them according to retention.ms and retention.bytes, and " +
				"'compact' keeps the last record of each key. List both to do both, or neither to keep everything. " +
				"With 'compact', a record without a key is refused, and any written earlier is dropped."},
			checkCleanupPolicy, "[compact, delete]"),
		checked(&Definition{Name: "retention.ms", Type: Long, Default: "604800000",
			Synonyms: []Synonym{
				{Name: "log.retention.ms", Factor: 1},
				{Name: "log.retention.minutes", Factor: minute},
				{Name: "log.retention.hours", Factor: hour},
			},
			Doc: "The minimum time that records are kept, measured from their timestamps, before their sealed segment is " +
				"deleted; -1 keeps them forever."},
			orNone, orNoneValid),
		{Name: "retention.bytes", Type: Long, Default: "-1", Synonyms: same("log.retention.bytes"),
			Doc: "How large a partition may grow, in bytes, before its oldest sealed segments are deleted. " +
				"0 deletes all existing data; a negative value means unlimited."},
		withSynonym("log.segment.bytes", numbered("segment.bytes", Int, "1073741824", 1<<20,
			"The size in bytes at which a new segment is started. A segment may exceed it by one append.")),
		checked(&Definition{Name: "segment.ms", Type: Long, Default: "604800000",
			Synonyms: []Synonym{{Name: "log.roll.ms", Factor: 1}, {Name: "log.roll.hours", Factor: hour}},
			Doc: "The age at which a segment is sealed and a new one started, so that retention " +
				"can delete it."}, firstOf(atLeast(1)), "[1,...]"),
		checked(&Definition{Name: "segment.jitter.ms", Type: Long, Default: "0",
			Synonyms: []Synonym{{Name: "log.roll.jitter.ms", Factor: 1}, {Name: "log.roll.jitter.hours", Factor: hour}},
			Doc: "The maximum random time subtracted from segment.ms for each segment, so that segments do not all " +
				"roll at once."}, firstOf(atLeast(0)), "[0,...]"),
		withSynonym("log.segment.delete.delay.ms", numbered("file.delete.delay.ms", Long, "60000", 0,
			"How long the files of a deleted segment or partition are kept before their disk space is freed, unless the "+
				"disk is nearly full.")),
	}
	return list
}

func firstOf(check func(Parsed) error, _ string) func(Parsed) error { return check }

// checkCleanupPolicy refuses the values that Kafka refuses. An empty list keeps everything, so a stray comma must not produce
// one.
func checkCleanupPolicy(v Parsed) error {
	if v.Text != "" && len(v.List) <= strings.Count(v.Text, ",") {
		return errors.New("an element is empty")
	}
	for _, policy := range v.List {
		if policy != "delete" && policy != "compact" {
			return fmt.Errorf("value must be one of delete, compact")
		}
	}
	return nil
}

func topicCompaction() []*Definition {
	ratio := func(v Parsed) error {
		if v.Double < 0 || v.Double > 1 {
			return errors.New("value must be 0 to 1")
		}
		return nil
	}
	return []*Definition{
		withSynonym("log.cleaner.delete.retention.ms", numbered("delete.retention.ms", Long, "86400000", 0,
			"How long a tombstone stays in a compacted topic after it was first compacted, so that consumers have time to read it. "+
				"Those in a partition's last batch stay until another follows, as in Kafka.")),
		withSynonym("log.cleaner.min.compaction.lag.ms", numbered("min.compaction.lag.ms", Long, "0", 0,
			"How old the newest record of a segment must be before the segment is compacted.")),
		withSynonym("log.cleaner.max.compaction.lag.ms", numbered("max.compaction.lag.ms", Long, forever, 1,
			"The longest time after its append that a record may remain uncompacted. The active segment is sealed early if necessary.")),
		checked(&Definition{Name: "min.cleanable.dirty.ratio", Type: Double, Default: "0.5",
			Synonyms: same("log.cleaner.min.cleanable.ratio"),
			Doc: "A partition is compacted when more than this fraction of its compactable data was written since the " +
				"last compaction."}, ratio, "[0,...,1]"),
	}
}

func topicWithoutMeaning() []*Definition {
	return []*Definition{
		without(withSynonym("log.index.interval.bytes", numbered("index.interval.bytes", Int, "4096", 0,
			"The number of bytes between entries of the offset index. Accepted, and changes nothing: "+
				"millrace indexes about every 64 KiB."))),
		without(withSynonym("log.index.size.max.bytes", numbered("segment.index.bytes", Int, "10485760", 4,
			"The maximum size of a segment's index. Accepted, and changes nothing: "+
				"millrace keeps one index for all segments, without a size limit."))),
		without(&Definition{Name: "preallocate", Type: Bool, Default: "false", Synonyms: same("log.preallocate"),
			Doc: "Whether a new segment's file is preallocated in full. Accepted, and changes nothing: " +
				"millrace preallocates in steps that follow the write rate."}),
		without(withSynonym("log.remote.copy.lag.ms", numbered("remote.copy.lag.ms", Long, "0", -1,
			"How long a sealed segment waits before it is tiered. "+noCopyLag))),
		without(withSynonym("log.remote.copy.lag.bytes", numbered("remote.copy.lag.bytes", Long, "-1", -1,
			"How many bytes of a partition may remain before they are tiered. "+noCopyLag))),
	}
}

func topicReplication() []*Definition {
	return []*Definition{
		withSynonym("min.insync.replicas", numbered("min.insync.replicas", Int, "1", 1,
			"The minimum number of in-sync replicas for a produce request with acks=all to be accepted. "+
				"With fewer, the high watermark does not advance either. A value above the replication factor is treated as "+
				"the replication factor. Unless it is set, it is 2 with three or more replicas. "+
				"Where such topics exist, brokers describe their default as 2; setting that there also binds topics with two replicas.")),
		{Name: "unclean.leader.election.enable", Type: Bool, Default: "false", Synonyms: same("unclean.leader.election.enable"),
			Doc: "Whether an out-of-sync replica may become leader when no other is left. " +
				"Acknowledged records that it lacks are then lost."},
		throttled("leader.replication.throttled.replicas", "leader"),
		throttled("follower.replication.throttled.replicas", "follower"),
	}
}

func throttled(name, role string) *Definition {
	element := regexp.MustCompile(`^[0-9]+:[0-9]+$`)
	check := func(v Parsed) error {
		if len(v.List) == 1 && v.List[0] == "*" {
			return nil
		}
		for _, e := range v.List {
			if !element.MatchString(e) {
				return errors.New("value must be *, or a list of PARTITION:BROKER")
			}
		}
		return nil
	}
	return checked(&Definition{Name: name, Type: List, Default: "",
		Doc: "The replicas whose replication is limited to " + role + ".replication.throttled.rate on the " + role + "'s side; " +
			"* means all. In-sync followers are never throttled."},
		check, "[partitionId]:[brokerId],[partitionId]:[brokerId],...")
}
