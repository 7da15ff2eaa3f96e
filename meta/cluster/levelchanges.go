package cluster

import "fmt"

// ChangesBetween describes the defaults that change when the feature level is raised. The texts must hold for every release that
// serves at the level: `cluster upgrade` also raises that of older nodes.
func ChangesBetween(from, to Level) (changes []string) {
	for _, c := range []struct {
		level Level
		text  string
	}{
		{LevelSafeAcks, "Where nobody has set min.insync.replicas, it is 2 for topics with three or more replicas. " +
			"With one replica left in sync, they refuse acks=all, and consumers get no new records."},
		{LevelSafeAcks, "Where only one replica is in sync, as on a single broker, acks=all and MQTT's acknowledgements wait " +
			"for an fsync, unless millrace.acks.fsync is false."},
		{LevelCompression, "Records are compressed on the disk after five minutes, also those that are there already, unless " +
			"millrace.compress.after.ms is set. retention.bytes counts compressed bytes, and so keeps more records."},
		{LevelUnpack, "compression.type replaces millrace.keep.compressed, which can leave the nodes' settings afterwards. " +
			"Every topic keeps its compression, and new topics get the present default."},
		{LevelUnpack, "Batches that are kept compressed are unpacked and compressed at rest, also those that are there already. " +
			"That costs CPU and slows replays; millrace.compress.after.ms=-1 declines it."},
		{LevelFraming, "Snappy that arrives from now on keeps its producer's framing also after compression at rest."},
	} {
		if from < c.level && c.level <= to {
			changes = append(changes, fmt.Sprintf("Level %d: %s", c.level, c.text))
		}
	}
	return changes
}
