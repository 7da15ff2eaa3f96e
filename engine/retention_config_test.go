package engine

import (
	"math"
	"testing"
	"time"
)

// withDefaults gives the fields that a test leaves zero the defaults of a topic.
func withDefaults(c ShardConfig) *ShardConfig {
	c.CleanupDelete = true
	fill(&c.SegmentBytes, 1<<30)
	fill(&c.SegmentAge, 7*24*time.Hour)
	fill(&c.RetentionAge, 7*24*time.Hour)
	fill(&c.RetentionBytes, -1)
	fill(&c.FlushMessages, math.MaxInt64)
	fill(&c.FlushInterval, math.MaxInt64)
	fill(&c.FileDeleteDelay, time.Minute)
	fill(&c.DeleteRetention, 24*time.Hour)
	fill(&c.MaxCompactionLag, math.MaxInt64)
	return &c
}

func TestZeroRetentionDeletesOnlyWithTheDeletePolicy(t *testing.T) {
	s, clock := clocked(t)
	f := func(shard int, policy bool, age time.Duration, bytes, wantStart int64) {
		t.Helper()
		sh := s.shard(shard, ShardConfig{})
		s.append(sh, batchOf(3, 10, 1).at(clock.Now().UnixMilli()))
		c := sh.Config()
		c.CleanupDelete, c.RetentionAge, c.RetentionBytes = policy, age, bytes
		sh.SetConfig(&c)
		clock.add(time.Second)
		if err := sh.retain(clock.Now().UnixMilli(), true); err != nil || sh.State().LogStart != wantStart {
			t.Errorf("log start %d, want %d (error %v)", sh.State().LogStart, wantStart, err)
		}
	}
	f(1, false, 0, 0, 0)
	f(2, true, Forever, -1, 0)
	f(3, true, 0, -1, 3)
	f(4, true, Forever, 0, 3)
}
