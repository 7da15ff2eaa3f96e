//go:build sim

package scenario

import (
	"errors"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// fillToPadding appends three records. The last lies where a segment may be padded, and ends with the given text.
func (e *exact) fillToPadding(topic bt.Topic, ending string) {
	e.fill(topic, 0, 2, ondisk.PaddingFrom/2)
	e.conn.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", 1000)+ending))
}

// padLastAppend returns the last append of a node that is down. Zeros follow from so many bytes before its end to where padding would end.
func (e *exact) padLastAppend(n *bt.Node, topic bt.Topic, unwritten int64) storedAppend {
	appends := appendsOf(n, model.ShardID{Topic: topic.ID})
	last := appends[len(appends)-1]
	from := last.To - unwritten
	file, err := n.Disk().Open(last.path)
	e.Check(err)
	_, err = file.WriteAt(make([]byte, ondisk.PaddingBytes-from%ondisk.PaddingBytes), from)
	e.Check(errors.Join(err, file.Sync(), file.Close()))
	return last
}

func TestV134WrongBitInAnAppendThatEndsInZerosDoesNotPassForAnInterruptedWrite(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		damaged, intact := e.Nodes[0], e.Nodes[1]
		topic := e.NewTopic(e.T, lab.WithMinISR(2), []int32{damaged.ID, intact.ID})
		e.fillToPadding(topic, string(make([]byte, 10_000)))
		e.kill(damaged) // It stays eligible, since the ISR becomes too small.
		intact.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader == intact.ID })
		e.kill(intact)

		a := e.padLastAppend(damaged, topic, 0)
		e.flipBitAt(damaged, a.path, a.From+500)
		damaged.Spawn(e.T)
		time.Sleep(time.Minute) // It has its chance to lead.
		e.begin()
		e.awaitInSync()
		for _, n := range []*bt.Node{damaged, intact} {
			e.Await("the replica serves all records", func() bool { return len(e.recordsAt(n, topic)) == 3 })
		}
	})
}

func TestV134KillOfOneInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 3, 1, (*simulation).kill)
}
func TestV134KillOfAllInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 3, 3, (*simulation).kill)
}
func TestV134KillOfSingleInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 1, 1, (*simulation).kill)
}
func TestV134PowerCutOfOneInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 3, 1, cutPowerLate)
}
func TestV134PowerCutOfAllInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 3, 3, cutPowerLate)
}
func TestV134PowerCutOfSingleInPaddingStallsNothing(t *testing.T) {
	interruptInPadding(t, 1, 1, cutPowerLate)
}

// cutPowerLate cuts the power once all writes have reached the disk.
func cutPowerLate(_ *simulation, n *bt.Node) { n.CutPower(disktest.CrashKeep) }

// interruptInPadding crashes so many nodes of a cluster, and leaves each with a last append of which the final pages were not written.
func interruptInPadding(t *testing.T, size, crashing int, crash func(*simulation, *bt.Node)) {
	exactly(t, size, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fillToPadding(topic, strings.Repeat("v", 10_000))
		for _, n := range e.Nodes[:crashing] {
			crash(e.simulation, n)
			e.padLastAppend(n, topic, 8000)
		}

		e.takes("the return of all replicas", 0, 10*time.Second, func() {
			e.begin()
			e.awaitInSync()
		})
		e.wantLogged(e.node, "cut=true")
		out, err := e.command("cluster", "status", "--check", "--broker", e.node.Addr)
		if err != nil || strings.Contains(out, "torn") {
			e.T.Errorf("status: %v\n%s", err, out)
		}
	})
}
