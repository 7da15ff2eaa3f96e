package rewrite

import (
	"fmt"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// addHeader writes an append with its header replaced by h.
func (p *cleanPass) addHeader(h *model.AppendHeader, b []byte) error {
	start := len(p.output.Buffer)
	p.output.Buffer = append(p.output.Buffer, b...)
	h.Put(p.output.Buffer[start:])
	return p.output.Added(h, start)
}

// addEmpty writes an append without records that keeps the offsets and producer fields of h.
func (p *cleanPass) addEmpty(h *model.AppendHeader) error {
	if h.Kind == model.KindControl {
		// An emptied marker that kept its producer would count as a batch of that producer.
		h.Flags = 0
		h.ProducerID, h.ProducerEpoch = -1, -1
	}
	h.Kind = model.KindEmpty
	h.BaseTimestamp, h.MaxTimestamp = -1, -1

	start := len(p.output.Buffer)
	p.builder.Begin(p.output.Buffer, h.Identity, h, h.BaseOffset)
	p.output.Buffer = p.builder.Finish(h)
	return p.output.Added(h, start)
}

// addKept writes the kept records of a, with the header h. latest is their largest timestamp delta.
func (p *cleanPass) addKept(h *model.AppendHeader, a *storedAppend, latest int64) error {
	start := len(p.output.Buffer)
	if h.Flags&model.FlagLogAppendTime == 0 {
		h.MaxTimestamp = max(h.BaseTimestamp+latest, -1)
	}

	last := h.LastOffset
	p.builder.Begin(p.output.Buffer, h.Identity, h, h.BaseOffset)
	if err := p.addRecords(a); err != nil {
		return err
	}
	p.output.Buffer = p.builder.Finish(h)

	// Finish raises LastOffset if a record lies beyond it.
	if h.LastOffset != last {
		return fmt.Errorf("%w: append at offset %d has a record at %d, past its last offset", ondisk.ErrCorrupt, h.BaseOffset, h.LastOffset)
	}
	return p.output.Added(h, start)
}

// addRecords gives the retained records of an append to the builder.
func (p *cleanPass) addRecords(a *storedAppend) error {
	if a.header.Packed() {
		return p.repacker.addKept(&p.builder, a, p.kept)
	}

	at := 0
	for rest := a.bytes[model.HeaderSize:]; len(rest) > 0; {
		var block model.BlockHeader
		if err := block.Parse(rest); err != nil {
			return a.damage(err)
		}
		for records := rest[model.BlockHeaderSize:block.Size()]; len(records) > 0; at++ {
			n := recordSize(records)
			if p.kept[at] {
				p.builder.AddStored(recordOffset(records), records[:n])
			}
			records = records[n:]
		}
		rest = rest[block.Size():]
	}
	return nil
}
