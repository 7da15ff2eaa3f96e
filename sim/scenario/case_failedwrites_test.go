//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Random faults seldom meet one write that spans several segments, and even more seldom a second failure while the first is undone.
func TestV83FailedWriteThatRollsLosesNothing(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		plain := map[string]string{"segment.bytes": "1048576"}
		fsyncs := map[string]string{"segment.bytes": "1048576", "flush.messages": "1"}
		noRemoval := disktest.Fault{Kind: disktest.KindRemove, Path: ".msg", Times: -1}
		for after := range int64(5) {
			write := disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", After: after, WrittenBytes: bt.Pick[int64](0, 50, 5000),
				Err: bt.Pick(syscall.EIO, syscall.ENOSPC)}
			s.failRollingWrite(plain, write)
			write.WrittenBytes = 5000 // That leaves a valid segment header.
			s.failRollingWrite(plain, write, noRemoval)
			s.failRollingWrite(fsyncs, write)
		}
		for after := range int64(2) {
			s.failRollingWrite(plain, disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", After: after})
			s.failRollingWrite(fsyncs, disktest.Fault{Kind: disktest.KindSync, Path: ".msg", After: after})
			s.failRollingWrite(fsyncs, disktest.Fault{Kind: disktest.KindSyncDir, After: after})
		}
	})
}

// failRollingWrite lets large records gather behind a small one, so that they are written together, and then injects the faults.
// Every request must be answered at once, and what was acknowledged then or later must survive a kill, or with fsync a power cut.
func (s *simulation) failRollingWrite(configs map[string]string, faults ...disktest.Fault) {
	n, acknowledged := s.Nodes[0], map[int64]string{}
	w := lab.WireClient{T: s.T, Node: n, Topic: n.NewTopic(s.T, 1, configs)}
	conn := w.Dial()
	send := func(value string) (receive func()) {
		req := w.ProduceRequest(-1, bt.BatchOf(value))
		correlation := conn.Send(req, req.Version)
		return func() {
			s.wantWithin(time.Second, fmt.Sprintf("a Produce under %+v", faults), func() {
				if p := lab.ProducedPart(conn.Receive(req, correlation)); p.ErrorCode == 0 {
					acknowledged[p.BaseOffset] = value
				}
			})
		}
	}
	send("first")()
	released := make(chan struct{})
	n.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Until: released})
	receives := []func(){send("held")}
	for _, letter := range []string{"a", "b", "c"} {
		time.Sleep(50 * time.Millisecond) // The last request has arrived by then.
		receives = append(receives, send(strings.Repeat(letter, 600_000)))
	}
	time.Sleep(50 * time.Millisecond) // So has this one.
	for _, f := range faults {
		n.Disk().Inject(f)
	}
	close(released)
	for _, receive := range receives {
		receive()
	}
	if len(acknowledged) == 1+len(receives) {
		s.T.Errorf("all records were acknowledged under %+v", faults)
	}
	n.Disk().ClearFaults()
	time.Sleep(5 * time.Second) // A disk that has refused a write is tried again meanwhile.
	for i := range 5 {
		send(fmt.Sprint("later ", i))()
	}
	if configs["flush.messages"] == "1" {
		n.CutPower(disktest.CrashMix)
	} else {
		s.kill(n)
	}
	n.Restart(s.T)
	for _, r := range w.Dial().Records(w.Topic, 0, 0) {
		if acknowledged[r.Offset] == string(r.Value) {
			delete(acknowledged, r.Offset)
		}
	}
	for offset, value := range acknowledged {
		s.T.Fatalf("under %+v, %.10q at offset %d is lost", faults, value, offset)
	}
}
