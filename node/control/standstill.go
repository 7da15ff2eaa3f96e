package control

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const (
	// standstillAfter is how long partitions are offline for one reason before the log names it. A restart mostly takes less.
	standstillAfter = 10 * time.Second
	standstillEvery = time.Minute
)

// standstills holds the partitions that stay offline although one of their replicas runs, by the reason. A reason names only
// brokers, so thousands of partitions share a few.
type standstills map[string]standstill

// standstill is the partitions that wait for one reason.
type standstill struct {
	partitions int
	topic      string // of the first
	partition  int32
}

func (all standstills) add(image *cluster.Image, id model.ShardID, reason error) {
	s, known := all[reason.Error()]
	if !known {
		s.topic = image.TopicByID(id.Topic).Name
		s.partition = id.Partition
	}
	s.partitions++
	all[reason.Error()] = s
}

// standstillLog warns of the standstills that last.
type standstillLog struct {
	logger *slog.Logger
	due    map[string]time.Duration // the time of each reason's next warning
}

// report takes the current standstills, and logs those that are due.
func (l *standstillLog) report(current standstills, now time.Duration) {
	maps.DeleteFunc(l.due, func(reason string, _ time.Duration) bool { return current[reason].partitions == 0 })

	for _, reason := range slices.Sorted(maps.Keys(current)) {
		due, known := l.due[reason]
		if !known {
			l.due[reason] = now + standstillAfter
		} else if now >= due {
			s := current[reason]
			l.logger.Warn("partitions stay offline; `millrace topic elect --unclean` gives up the records that they wait for",
				"partitions", s.partitions, "topic", s.topic, "partition", s.partition, "reason", reason)
			l.due[reason] = now + standstillEvery
		}
	}
}
