package node

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/capacity"
	"millrace/perf/forecast"
)

// logWriter appends lines of a log to a shard, and is the sink of its store.
type logWriter struct {
	shard  *engine.Shard
	random *rand.Rand
	value  []byte
	done   chan error
}

func (w *logWriter) SizeBound() int { return model.SizeBound(1, len(w.value)) }

func (w *logWriter) EncodeAppend(b *model.Builder, baseOffset int64) error {
	b.Header.BaseTimestamp = time.Now().UnixMilli()
	b.Header.MaxTimestamp = b.Header.BaseTimestamp
	b.AddValue(baseOffset, 0, w.value)
	return nil
}

func (w *logWriter) Complete(done *engine.Append, _ []*engine.Shard) {
	if done != nil {
		w.done <- done.Err
	}
}

func (w *logWriter) write(lines int) error {
	w.value = w.value[:0]
	for range lines {
		w.value = fmt.Appendf(w.value, `{"level":"info","service":"checkout","path":"/orders/%d","status":200}`, w.random.IntN(100_000))
	}
	header := model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}
	if err := w.shard.Submit(&engine.Append{ExpectedEpoch: -1, Header: header}, w); err != nil {
		return err
	}
	return <-w.done
}

// A real engine rolls, preallocates, compresses and deletes for days of simulated time. Its log is slow, as most are.
func TestLevelIsThePeakAfterDaysOfRetention(t *testing.T) {
	if testing.Short() {
		t.Skip("it simulates days")
	}
	synctest.Test(t, func(t *testing.T) {
		const day, retention, pause = 24 * time.Hour, 48 * time.Hour, 2 * time.Minute
		n := newTestNode(t)
		topic := n.NewTopic("t")
		topic.Configs = map[string]string{
			"retention.ms": fmt.Sprint(retention.Milliseconds()), "segment.ms": fmt.Sprint((day / 2).Milliseconds()),
		}
		must(n.CreateTopics(t.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{topic}}, false))
		lookup := n.CachedLookup()
		shard := must(lookup.Partition(TopicRef{Name: []byte("t")}, 0)).Shard
		w := &logWriter{shard: shard, random: rand.New(rand.NewPCG(1, 2)), done: make(chan error, 1)}
		shard.Store().SetSinks([]engine.Sink{w})

		sizes := func() forecast.Topic {
			return n.Capacity.Survey(t.Context(), capacity.Detail{Topics: true}).Topics["t"]
		}
		peakIn := func(span time.Duration) (peak int64) {
			for range span / pause {
				if err := w.write(150); err != nil {
					t.Fatal(err)
				}
				time.Sleep(pause)
				peak = max(peak, sizes().UsedBytes())
			}
			return peak
		}

		peakIn(day + time.Hour)
		early := sizes()
		peakIn(retention - day)
		peak := peakIn(day)
		if shard.State().LogStart == 0 || sizes().Ratio() < 2 {
			t.Fatalf("the log starts at %d, and has %+v", shard.State().LogStart, sizes())
		}
		for when, got := range map[string]forecast.Topic{"after a day": early, "at the end": sizes()} {
			t.Logf("%s the level is %d, and the peak %d", when, got.LevelBytes, peak)
			if math.Abs(float64(got.LevelBytes-peak)) > float64(peak)/5 {
				t.Errorf("%s the topic has %+v, but it peaks at %d", when, got, peak)
			}
		}
	})
}
