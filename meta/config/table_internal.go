package config

// InternalSegmentBytes is Kafka's internal topic config for segments below the minimum of segment.bytes.
const InternalSegmentBytes = "internal.segment.bytes"

func topicInternal() *Definition {
	d := unlisted(numbered(InternalSegmentBytes, Int, "", 1,
		"Replaces segment.bytes, and may be below its minimum. As in Kafka, it is meant for tests."))
	d.Null = true
	return d
}

// segmentBytes returns the size of a topic's segments.
func (r *Resolver) segmentBytes(overrides map[string]string) int64 {
	if set := r.search(TopicDefinition(InternalSegmentBytes), overrides); len(set) > 0 {
		return set[0].parsed.Number
	}
	return r.topicValue("segment.bytes", overrides).Number
}

// brokerInternal lists the settings that Apache Kafka 4.4 accepts but does not document, except those of the coordinators. Files
// for tests often have them.
func brokerInternal() []*Definition {
	list := definitionsOf(NoMeaning, "An internal setting of Kafka's controller, log manager or tests. Accepted, and changes nothing.", "", `
controller.performance.always.log.threshold.ms long "2000"
controller.performance.sample.period.ms long "60000"
internal.metadata.delete.delay.millis long "60000"
internal.metadata.log.segment.bytes int none
internal.metadata.max.batch.size.in.bytes int "8388608"
log.initial.task.delay.ms long "30000"
remote.log.index.file.cache.ttl.ms long "900000"
remote.log.manager.task.retry.backoff.max.ms long "30000"
remote.log.manager.task.retry.backoff.ms long "500"
remote.log.manager.task.retry.jitter double "0.2"
server.max.startup.time.ms long "9223372036854775807"
unclean.leader.election.interval.ms long "300000"
unstable.api.versions.enable boolean "false"
unstable.feature.versions.enable boolean "false"
`)
	for _, d := range list {
		unlisted(d)
	}
	return list
}

func unlisted(d *Definition) *Definition {
	d.Unlisted = true
	return d
}
