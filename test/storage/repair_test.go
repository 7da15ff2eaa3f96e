package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// stoppedLog is a stopped broker with one partition of three segments, each of four batches of one record.
type stoppedLog struct {
	*bt.Broker
	topic    bt.Topic
	segments []string
	middle   []byte // the second segment: offsets 4 to 7
}

func newStoppedLog(t *testing.T) *stoppedLog {
	l := &stoppedLog{Broker: bt.Start(t, map[string]string{"log.segment.bytes": "1048576"})}
	l.topic = l.NewTopic(t, 1, nil)
	c := bt.Dial(t, l.Addr)
	for i := range 12 {
		value := fmt.Sprint("record-", i)
		if i%4 == 0 {
			value += strings.Repeat("v", 600_000)
		}
		c.MustProduce(l.topic, 0, bt.BatchOf(value))
	}
	l.Stop(t)
	l.segments, _ = filepath.Glob(filepath.Join(l.DataDir, "*-0", "*.msg"))
	if len(l.segments) != 3 {
		t.Fatalf("segments: %v", l.segments)
	}
	var err error
	l.middle, err = os.ReadFile(l.segments[1])
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *stoppedLog) inspect(t *testing.T, code int, wants string, args ...string) {
	t.Helper()
	binary, _ := bt.Binary()
	cmd := exec.Command(binary, append([]string{"inspect", "--data-dir", l.DataDir}, args...)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !bytes.Contains(out, []byte(wants)) || bytes.Contains(out, []byte("nothing to repair")) {
		t.Errorf("inspect %v: %v, want exit code %d and %q:\n%s", args, err, code, wants, out)
	}
}

// consume returns the offsets that a client reads from an offset to the end.
func (l *stoppedLog) consume(t *testing.T, from int64) string {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(l.Addr),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.topic.Name: {0: kgo.NewOffset().At(from)}}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	var offsets []int64
	end := bt.Dial(t, l.Addr).LogEnd(l.topic, 0)
	for len(offsets) == 0 || offsets[len(offsets)-1] < end-1 {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %v: %v", offsets, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })
	}
	return fmt.Sprint(offsets)
}

func TestConsumersPassARepairedGap(t *testing.T) {
	l := newStoppedLog(t)
	bt.Want(t, "remove", os.Remove(l.segments[1]), nil)
	l.inspect(t, 0, "from 4 to 7", "--repair", "--dry-run=false")
	l.inspect(t, 0, "offsets 4 to 7 are lost")
	l.Restart(t)
	bt.Want(t, "offsets", l.consume(t, 0), "[0 1 2 3 8 9 10 11]")
	bt.Want(t, "offsets from within the gap", l.consume(t, 6), "[8 9 10 11]")
	bt.Dial(t, l.Addr).MustProduce(l.topic, 0, bt.BatchOf("after the repair"))
	l.Stop(t)
	bt.Want(t, "log lines", strings.Count(l.LogTail(1<<20), "records are lost"), 1)
	bt.Want(t, "restore", os.WriteFile(l.segments[1], l.middle, 0o644), nil)
	l.Restart(t)
	bt.Want(t, "offsets after restoring the file", l.consume(t, 6), "[6 7 8 9 10 11 12]")
}

func TestFlippedBitNamesNextGoodOffset(t *testing.T) {
	l := newStoppedLog(t)
	l.middle[bytes.Index(l.middle, []byte("record-5"))] ^= 1
	bt.Want(t, "write", os.WriteFile(l.segments[1], l.middle, 0o644), nil)
	l.inspect(t, 1, "the next good offset is 6")
	l.inspect(t, 1, `"next_good_offset":6`, "--json")
	l.inspect(t, 1, "the next good offset is 6", "--repair")
	l.Restart(t)
	bt.Want(t, "fetch", bt.Dial(t, l.Addr).Fetch(l.topic, 0, 5).ErrorCode, bt.ErrCorruptMessage)
	bt.Eventually(t, "the offset in the log", func() bool { return strings.Contains(l.LogTail(1<<20), `"next_good_offset":6`) })
	bt.Want(t, "offsets", l.consume(t, 6), "[6 7 8 9 10 11]")
}

func TestOffsetsOfALostNewestSegmentAreNotReused(t *testing.T) {
	l := newStoppedLog(t)
	bt.Want(t, "remove", os.Remove(l.segments[2]), nil)
	l.inspect(t, 0, "go on at offset 12", "--repair", "--dry-run=false")
	l.Restart(t)
	bt.Dial(t, l.Addr).MustProduce(l.topic, 0, bt.BatchOf("new"))
	for _, end := range []func(testing.TB){l.Kill, l.Stop} {
		bt.Want(t, "offsets", l.consume(t, 6), "[6 7 12]")
		end(t)
		l.Restart(t)
	}
	bt.Want(t, "offsets from within the gap", l.consume(t, 9), "[12]")
}

func TestInspectSaysWhatAStartWillServe(t *testing.T) {
	l := newStoppedLog(t)
	l.middle[20] ^= 1 // in the header, of which the index store has a copy
	bt.Want(t, "write", os.WriteFile(l.segments[1], l.middle, 0o644), nil)
	l.inspect(t, 1, "12 records")

	bt.Want(t, "remove", errors.Join(os.Remove(l.segments[1]), os.RemoveAll(filepath.Join(l.DataDir, "index"))), nil)
	l.inspect(t, 1, "end the log here", "--repair")
}

func TestV130AbortedRecordsStayHiddenBehindARepairedGap(t *testing.T) {
	l := &stoppedLog{Broker: bt.Start(t, map[string]string{"log.segment.bytes": "1048576"})}
	l.topic = l.NewTopic(t, 1, nil)
	x, large := bt.Dial(t, l.Addr).NewTransactor(l.topic), strings.Repeat("v", 300_000) // It is both key and value.
	bt.Want(t, "abort", fmt.Sprint(x.Produce(12, large), x.Produce(12, large), x.End(5, false)), "0 0 0")
	x.AwaitState("CompleteAbort")
	bt.Want(t, "commit", fmt.Sprint(x.Produce(12, large), x.End(5, true)), "0 0")
	x.AwaitState("CompleteCommit")
	l.Stop(t)
	l.segments, _ = filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", l.DataDir, l.topic.ID))
	bt.Want(t, "remove", os.Remove(l.segments[1]), nil)
	l.inspect(t, 0, "from 1 to 2", "--repair", "--dry-run=false")

	for _, when := range []string{"after the repair", "after an index rebuild"} {
		l.Restart(t)
		var offsets []int64
		c, next := bt.Dial(t, l.Addr), int64(0)
		bt.Eventually(t, "the consumer reaches the end", func() bool {
			resp := c.Try(bt.CommittedFetch(l.topic, bt.FetchFrom{Offset: next}), 12).(*kmsg.FetchResponse)
			records, after, err := bt.Delivered(resp.Topics[0].Partitions[0], next)
			bt.Want(t, "decode", err, nil)
			for _, r := range records {
				offsets = append(offsets, r.Offset)
			}
			next = after
			return next == 5
		})
		bt.Want(t, "offsets "+when, fmt.Sprint(offsets), "[3]")
		l.Stop(t)
		l.inspect(t, 0, "offsets 1 to 2 are lost")
		bt.Want(t, "remove the index", os.RemoveAll(filepath.Join(l.DataDir, "index")), nil)
	}
}
