package offsetstopic

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group"
)

func TestContentsAreExactAndAsSmallAsTheBudgetAssumes(t *testing.T) {
	const groups, partitions = 2000, 10
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	id := func(g int) string { return fmt.Sprintf("%036d", g) }
	offset := func(g int, partition int32, value []byte) record {
		key := kmsg.OffsetCommitKey{Version: typeOffsetCommit, Group: id(g), Topic: "orders", Partition: partition}
		return record{key.AppendTo(nil), value}
	}
	before, c := heap(), newContents()
	for g := range groups {
		c.note(id(g), offset(g, partitions, []byte("deleted later")))
	}
	for p := range int32(partitions) {
		for g := range groups {
			c.note(id(g), offset(g, p, []byte{byte(p)}))
		}
	}
	for g := range groups {
		c.note(id(g), offset(g, partitions, nil))
	}
	c.merge()
	used, counted := (heap()-before)/groups, group.CopiedGroupBytes+partitions*group.CopiedOffsetBytes
	t.Logf("a group with %d offsets: %d bytes, %d counted", partitions, used, counted)
	if used > counted*12/10 || used < counted/2 {
		t.Errorf("%d bytes are counted as %d", used, counted)
	}
	var wanted []record
	for p := range int32(partitions - 1) {
		wanted = append(wanted, offset(7, p, []byte{byte(max(p, 1))}))
	}
	want := fmt.Sprint([]record{offset(7, partitions-1, nil), wanted[0]})
	if got := fmt.Sprint(c.update(id(7), wanted)); got != want || c.update(id(7), wanted) != nil {
		t.Errorf("records %s, want %s, and then none", got, want)
	}
	if c.update(id(7), nil); len(c.groups) != groups-1 {
		t.Error("a deleted group is remembered")
	}
}
