package txn

import (
	"bytes"
	"fmt"
	"testing"

	"millrace/engine/model"
	"millrace/internal/fields"
)

func TestACloneOfTheTableKeepsItsBytes(t *testing.T) {
	table := NewTable()
	enrol := func(partition int32) {
		for n := range 200 {
			table.Apply(&Change{Record: Record{ID: fmt.Sprint("id", n), Phase: Ongoing, Updated: int64(partition)},
				Partitions: []model.ShardID{{Partition: partition}}, Groups: []string{fmt.Sprint(partition)}})
		}
	}
	encode := func(table Table) []byte { return fields.Bytes(fields.View(table.Write)) }
	enrol(1)
	want, clone := encode(table), table.Clone()
	enrol(2)
	table.Apply(&Change{Record: Record{ID: "id7"}, Delete: true})
	if !bytes.Equal(encode(clone), want) {
		t.Error("later changes reached the clone")
	}
	if table.Len() != 199 || table.Get("id7") != nil || len(table.Get("id8").Whole().Partitions) != 2 {
		t.Errorf("the table has %d ids, and id8 is %+v", table.Len(), table.Get("id8"))
	}
	r := fields.New(encode(table))
	if parsed := ParseTable(&r); r.End() != nil || !bytes.Equal(encode(parsed), encode(table)) {
		t.Errorf("the table changed in its encoding: %v", r.Err())
	}
}
