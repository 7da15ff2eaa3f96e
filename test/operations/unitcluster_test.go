package operations

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

func TestUnitFilterAllowsACluster(t *testing.T) {
	bt.Long(t)
	if !isolated(t) {
		return
	}
	if unit := readDoc(t, "../cmd/millrace/millrace.service"); strings.Contains(unit, "\nProcSubset=pid") {
		t.Error("the unit hides the boot id")
	}
	refused := refusedByUnit(t)
	for _, call := range []uint32{unix.SYS_CONNECT, unix.SYS_SENDFILE, unix.SYS_SENDTO, unix.SYS_RECVFROM} {
		if slices.Contains(refused, call) {
			t.Errorf("the unit refuses system call %d", call)
		}
	}
	refuseCalls(t, refused...)
	c := bt.StartCluster(t, 3, "min.insync.replicas=3")
	topic := c.NewTopic(t, nil, []int32{1, 2, 3})
	bt.Dial(t, c.Node(1).Addr).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 900_000)))
}
