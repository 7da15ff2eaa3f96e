package checker

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// noteEpoch records the leader epoch in which a slot was written, on which all must agree.
func (h *History) noteEpoch(by string, at LogSlot, epoch int32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first, ok := h.epochs[at]; ok && first != epoch {
		h.reportLocked("two epochs", "%+v has had leader epoch %d, and has %d for %s", at, first, epoch, by)
	}
	h.epochs[at] = epoch
}

// ForgetEpochs allows the records to have other leader epochs from now on, as those of a mirror do.
func (h *History) ForgetEpochs() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.epochs)
}

// checkDivergence fetches as a consumer that names the epoch of its last record (KIP-595). If it names that of an earlier record, it
// must be told where that epoch ends.
func (w *Workload) checkDivergence(by string, c *caller, partition int32) {
	w.mu.Lock()
	last := LogSlot{partition, rand.Int64N(w.ackedEnd[partition] + 1)}
	earlier := LogSlot{partition, rand.Int64N(last.Offset + 1)}
	lastEpoch, lastKnown := w.epochs[last]
	named, known := w.epochs[earlier]
	w.mu.Unlock()
	if !known || !lastKnown || w.tiered { // A tiered log forgets the epochs of evicted records.
		return
	}
	req := bt.FetchRequest(0, 0, w.Topic, bt.FetchFrom{Partition: partition, Offset: last.Offset + 1, BytesMax: 1})
	req.Topics[0].Partitions[0].LastFetchedEpoch = named
	resp, _ := c.call(req, between(12, 18)).(*kmsg.FetchResponse)
	if resp == nil || len(resp.Topics) == 0 {
		return
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 || p.HighWatermark <= last.Offset {
		return
	}
	w.Count("epochs compared", 1)
	told := p.DivergingEpoch
	ends := told.Epoch == named && earlier.Offset < told.EndOffset && told.EndOffset <= last.Offset
	if named == lastEpoch && told.Epoch >= 0 || named < lastEpoch && !ends {
		w.Report("wrong epoch", "%s names epoch %d after %+v of epoch %d, and is told of %+v", by, named, last, lastEpoch, told)
	}
}
