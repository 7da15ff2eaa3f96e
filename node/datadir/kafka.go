package datadir

import (
	"fmt"
	"path/filepath"

	"millrace/internal/sys"
)

// CheckNotKafka refuses a log directory of Apache Kafka, on which the broker would start without any of the topics. A directory
// that already holds millrace's data beside Kafka's stays usable.
func CheckNotKafka(dir string) error {
	if _, err := RoleOf(dir); err == nil {
		return nil
	}
	if holds, _ := holdsState(dir); holds {
		return nil
	}
	found := kafkaFile(dir)
	if found == "" {
		return nil
	}
	return fmt.Errorf("data directory %s belongs to Apache Kafka (it holds %s), whose files millrace cannot read; "+
		"nothing in it was changed: set log.dirs (--data-dir) to a new directory, "+
		"and copy topics, records and offsets with `millrace mirror` as docs/migration.md describes", dir, found)
}

// kafkaFile returns the name of a file in dir that only Kafka writes, or "". It ignores read errors, which are reported when
// the directory is opened.
func kafkaFile(dir string) string {
	entries, _ := sys.ReadDir(dir)
	for _, e := range entries {
		switch e.Name() {
		case "meta.properties", "bootstrap.checkpoint", "recovery-point-offset-checkpoint", "replication-offset-checkpoint",
			".kafka_cleanshutdown":
			return e.Name()
		}
	}
	for _, e := range entries { // partitions that were copied without the rest
		for _, name := range []string{"partition.metadata", "leader-epoch-checkpoint", "00000000000000000000.timeindex"} {
			if _, err := sys.Lstat(filepath.Join(dir, e.Name(), name)); err == nil {
				return filepath.Join(e.Name(), name)
			}
		}
	}
	return ""
}
