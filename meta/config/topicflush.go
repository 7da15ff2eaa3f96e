package config

// AcksFsync is the topic config, and its broker-wide default, that makes acks=all wait for an fsync where only one replica is in sync.
// Kafka's flush configs only add fsyncs to that, since settings files and tools spell out their defaults.
const AcksFsync = "millrace.acks.fsync"

// topicFlush lists the topic configs that decide when records are fsynced.
func topicFlush() []*Definition {
	interval := withSynonym("log.flush.interval.ms", numbered("flush.ms", Long, forever, 0,
		"The longest time that appended records stay in the page cache before the partition is fsynced."))
	interval.Synonyms[0].Null = true

	return []*Definition{
		withSynonym("log.flush.interval.messages", numbered("flush.messages", Long, forever, 1,
			"The number of records after which a partition is fsynced. With 1, no produce request is acknowledged before its "+
				"records are on disk. Like flush.ms, it only adds to the fsyncs of "+AcksFsync+".")),
		interval,
		// It is unlisted, so that a tool which copies every listed config does not pass it to a broker that does not know it.
		{Name: AcksFsync, Type: Bool, Default: "true", Synonyms: same(AcksFsync), Unlisted: true,
			Doc: "Whether acks=all waits for an fsync where only one replica is in sync. If false, as in Kafka, a power failure " +
				"can lose acknowledged records. It is described only if it is set or asked for by name."},
	}
}

// ExpectsFewerFsyncs reports whether a topic with these overrides has a flush config that may be meant to spare acks=all its fsync,
// while nobody has chosen a value of AcksFsync.
func (r *Resolver) ExpectsFewerFsyncs(overrides map[string]string) bool {
	isSet := func(name string) bool { return len(r.search(TopicDefinition(name), overrides)) > 0 }
	if r.throwaway || isSet(AcksFsync) {
		return false
	}
	return (isSet("flush.messages") || isSet("flush.ms")) && r.topicValue("flush.messages", overrides).Number > 1
}
