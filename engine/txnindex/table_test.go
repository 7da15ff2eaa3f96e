package txnindex

import (
	"testing"

	"millrace/engine/model"
)

func TestTransactionsDoNotAllocate(t *testing.T) {
	var table transactionTable
	var b model.Builder
	batch := model.AppendHeader{Kind: model.KindData, Flags: model.FlagTransactional}
	marker := model.AppendHeader{Kind: model.KindControl, Flags: model.FlagTransactional | model.FlagControl}
	stored := make([]byte, 0, 256)
	allocations := testing.AllocsPerRun(1000, func() {
		batch.BaseOffset, marker.BaseOffset = batch.BaseOffset+2, batch.BaseOffset+3
		b.Begin(stored, 1, &marker, marker.BaseOffset)
		b.AddMarker(marker.BaseOffset, model.Marker{Commit: true})
		table.apply(&batch, nil)
		table.apply(&marker, b.Finish(nil))
		table.completeBelow(marker.BaseOffset + 1)
	})
	if allocations != 0 && !raceEnabled || len(table.open) != 0 {
		t.Errorf("%v allocations, %d open", allocations, len(table.open))
	}
}
