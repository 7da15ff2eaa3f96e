package sizing

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/sample"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	// An archive has whole passes of the sample, and about so many bytes of records unless that takes too many batches.
	archiveBytes = 16 << 20
	// restAgeMs is the age at which an archive is compressed.
	restAgeMs = 200
	// Records do not shrink if the node has had nothing due for stillTime, and their size is the same. Its count is read every askEvery,
	// which is seldom, since that costs the node CPU time.
	stillTime = 3 * time.Second
	askEvery  = time.Second
)

var errRestIsLate = errors.New("compression at rest has not ended")

// measureRest has the first node compress records, and replays them. Each replica compresses for itself, so one is enough. Each replay has
// a topic of its own, since the node would still have the decoded chunks of another.
func (t *trial) measureRest(ctx context.Context, c *cluster) error {
	t.Say("compressing at rest, and replaying")
	near, err := t.writeArchive(ctx, c, "near")
	if err != nil {
		return err
	}
	far, err := t.writeArchive(ctx, c, "far")
	if err != nil {
		return err
	}
	if err := t.compress(ctx, c, near, far); err != nil {
		return err
	}

	if t.Bytes.Replay, t.CPU.Replay, err = t.replay(ctx, c, near, racks[:1]); err != nil {
		return err
	}
	t.Bytes.ReplayFromOtherZone, t.CPU.ReplayFromOtherZone, err = t.replay(ctx, c, far, "elsewhere")
	return err
}

func (t *trial) writeArchive(ctx context.Context, c *cluster, name string) (*sample.History, error) {
	h, err := c.create(ctx, t.stream, name, 1, 1, map[string]string{ageConfig: "-1", "min.insync.replicas": "1"})
	if err != nil {
		return nil, err
	}
	h.Acks = 1 // With all, the only replica would fsync each batch.
	conn, err := wire.Dial(ctx, c.leaderOf(0).Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	records := t.stream.RecordsFor(min(archiveBytes, int64(sampleBatchesMax*t.RecordsPerBatch*t.Bytes.Record)))
	return h, h.Write(conn, func() (int32, bool) { return 0, h.Ends[0] < records })
}

// compress brings two equal archives to rest, and measures the second. The first also pays for the start of the node's worker, which
// under a steady load happens only once.
func (t *trial) compress(ctx context.Context, c *cluster, near, far *sample.History) error {
	young, err := c.storedBytes(ctx, near)
	if err != nil {
		return err
	}

	var atRest, cpu, elapsed float64
	for _, h := range []*sample.History{near, far} {
		cpu, elapsed, err = c.timed(func() (err error) {
			if err = c.setAge(ctx, h.Topic, restAgeMs); err == nil {
				atRest, err = t.awaitRest(ctx, c, h, young)
			}
			return err
		})
		if err != nil || atRest == 0 {
			break
		}
	}
	switch {
	case errors.Is(err, errRestIsLate):
		t.warn("compression at rest found no time on this host, so the records count as uncompressed: try a quiet one, or raise --seconds")
	case err != nil:
		return err
	case atRest == 0:
		t.warn("these records do not shrink at rest")
	default:
		t.Bytes.AtRest = atRest / float64(far.Total())
		t.CPU.Compression = t.microseconds(cpu, elapsed, float64(far.Total()))
	}
	return nil
}

// awaitRest returns the size of an archive once it has shrunk, or 0 if it never will. It is one segment, which shrinks in one step.
func (t *trial) awaitRest(ctx context.Context, c *cluster, h *sample.History, young float64) (float64, error) {
	const shrunk = 0.97
	asked, due := time.Now(), time.Now()
	for sleep.For(ctx, pollEvery) {
		isStill := asked.Sub(due) >= stillTime
		size, err := c.storedBytes(ctx, h)
		switch {
		case err != nil || size < shrunk*young:
			return size, err
		case isStill:
			return 0, nil
		case time.Now().After(t.RestBy):
			return 0, errRestIsLate
		case time.Since(asked) < askEvery:
			continue
		}

		counters, err := bench.ReadCounters(ctx, c.endpoints[:1])
		if err != nil {
			return 0, err
		}
		if asked = time.Now(); counters.AwaitingCompression() > 0 {
			due = asked
		}
	}
	return 0, context.Cause(ctx)
}

// replay compares each record of an archive, and returns the bytes and the microseconds for one.
func (t *trial) replay(ctx context.Context, c *cluster, h *sample.History, rack string) (bytes, microseconds float64, _ error) {
	cpu, elapsed, err := c.timed(func() (err error) {
		bytes, err = h.Replay(ctx, c.leaderOf(0).Address, kgo.Rack(rack))
		return err
	})
	return bytes, t.microseconds(cpu, elapsed, float64(h.Total())), err
}

// setAge sets when a topic's records are compressed. A negative age is never.
func (c *cluster) setAge(ctx context.Context, topic string, ms int) error {
	results, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: ageConfig, Value: new(strconv.Itoa(ms))}}, topic)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		return fmt.Errorf("set %s: %w", ageConfig, err)
	}
	return nil
}
