package bottlenecks

import (
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/perf/diagnosis"
	"millrace/test/lab"
)

// kcat writes to the topic "orders", with a pause after every 100 kB, until the test ends.
func (s stage) kcat(id string, pause time.Duration) {
	cmd := exec.CommandContext(s.T.Context(), "kcat", "-P", "-b", s.Nodes[1].Addr, "-t", "orders", "-X", "client.id="+id)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	input, err := cmd.StdinPipe()
	s.Check(err)
	s.Check(cmd.Start())
	s.T.Cleanup(func() { cmd.Wait() })

	lines := []byte(strings.Repeat(strings.Repeat("x", 999)+"\n", 100))
	s.repeat(pause, func(context.Context) { input.Write(lines) }) // It fails once kcat has ended.
}

// startSmallNode puts the topic "orders" on node 1 alone, and returns the function that limits that node's CPU.
func (s stage) startSmallNode() (limit func(percent int)) {
	limit = s.confineFirstNode()
	s.StartAll()
	s.createOn("orders", 4, nil, 1)
	return limit
}

// dominated expects node 1 to be saturated, and one client to be blamed for it with all of the phrases.
func (s stage) dominated(phrases ...string) (f diagnosis.Finding) {
	s.T.Helper()
	for range attempts {
		found := s.diagnose(s.Nodes[1], "staged").of(diagnosis.DominantClient)
		if len(found) != 1 {
			continue
		}
		f = found[0]
		if !slices.ContainsFunc(phrases, func(phrase string) bool { return !strings.Contains(f.Text, phrase) }) {
			s.T.Log(f.Text, f.Advice, f.Commands)
			return f
		}
	}
	s.T.Fatalf("want one dominant client with %q, got %+v", phrases, f)
	return f
}

// heldBackBy pastes a finding's commands, and expects a quota to throttle the client "backfill" and nobody else.
func (s stage) heldBackBy(f diagnosis.Finding) {
	s.T.Helper()
	s.paste(f.Commands...)
	for range 2 * attempts { // A new quota allows a burst.
		if found := s.diagnose(s.Nodes[1], "limited").of(diagnosis.Quota); len(found) == 1 && strings.Contains(found[0].Text, `"backfill"`) {
			s.T.Log(found[0].Text)
			return
		}
	}
	s.T.Fatalf("%q did not throttle the client", f.Commands)
}

func TestProducerThatFloods(t *testing.T) {
	run(t, func(s stage) {
		limit := s.startSmallNode()
		s.startInnocents()
		limit(10)
		s.kcat("backfill", 0)
		f := s.dominated(`"backfill" of user ANONYMOUS`, "of the bytes", "topic orders", "from "+lab.Host)
		s.heldBackBy(f)
	})
}

func TestProducerThatFloodsItsOwnHost(t *testing.T) {
	run(t, func(s stage) {
		s.Need(runtime.NumCPU() <= 2) // The load would not fill a larger host.
		s.Set("log.retention.check.interval.ms", "1000")
		s.start("--partitions 6 --config retention.bytes=100000000 --config segment.bytes=50000000 --config millrace.compress.after.ms=-1")
		s.startInnocents()
		s.consume("billing", "orders")
		for range 3 {
			s.kcat("backfill", 0)
		}
		s.dominated(`"backfill"`, "topic orders")
	})
}

func TestClientThatFloodsWithRequests(t *testing.T) {
	run(t, func(s stage) {
		limit := s.startSmallNode()
		s.startInnocents()
		limit(10)
		client := s.client("backfill")
		t.Cleanup(client.Close)
		for range 8 {
			s.repeat(0, func(ctx context.Context) { client.Broker(1).Request(ctx, kmsg.NewPtrMetadataRequest()) })
		}
		f := s.dominated(`"backfill"`, "of the requests")
		s.heldBackBy(f)
	})
}

func TestEqualProducersThatSaturate(t *testing.T) {
	run(t, func(s stage) {
		s.startSmallNode()(10)
		for i := range 4 {
			s.kcat(fmt.Sprint("equal", i), 0)
		}
		s.named(diagnosis.CPUThrottled, "node 1")
		for range 3 {
			if found := s.diagnose(s.Nodes[1], "equal").of(diagnosis.DominantClient); len(found) > 0 {
				t.Errorf("one of equal producers is blamed: %+v", found)
			}
		}
	})
}

func TestLargestProducerOfAnIdleNode(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.startInnocents()
		s.kcat("backfill", 100*time.Millisecond)
		s.diagnose(s.Nodes[1], "settling")
		s.nothing(s.Nodes[1], "unsaturated", "No limit of this load")
	})
}
