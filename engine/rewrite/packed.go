package rewrite

import (
	"millrace/engine/model"
	"millrace/engine/unpacking"
	"millrace/packed"
)

// repacker holds what compaction needs for packed appends.
type repacker struct {
	reader  packed.Reader
	packer  packed.Packer
	records [][]byte // of the append parsed last, in the reader's memory
	content []byte
	body    []byte
	decoded []byte // the result of unpack
}

// unpack gives an append its canonical form. It leaves it as it is if none of its records stay, or if it cannot be unpacked, which judge
// then reports.
func (p *cleanPass) unpack(a *storedAppend) {
	h := &a.header
	if v, known := p.judgeUnread(h); !unpacking.Unpacks(h) || (known && v.kept == 0) {
		return
	}

	decoded, err := p.repacker.reader.Canonical(p.repacker.decoded[:0], h, a.bytes)
	if err != nil {
		return
	}
	p.repacker.decoded = decoded
	p.output.GrownRatio = max(1-float64(len(a.bytes))/float64(len(decoded)), 0)
	a.bytes = decoded
}

// judgeUnread judges a packed append without decompressing it again, if the bitmap shows that all its records go, or that all stay and
// none is a tombstone.
func (c *compactor) judgeUnread(h *model.AppendHeader) (v verdict, known bool) {
	if !h.Packed() {
		return v, false
	}
	v.kept, known = c.keys.survivors(h.BaseOffset, h.LastOffset+1)
	allStay := v.kept == int(h.RecordCount) && !c.keys.hasTombstones
	return v, known && (v.kept == 0 || allStay)
}

// parsePacked decompresses a packed append into c.records, and hashes the keys at offsets [from, to). A record that is known to be
// superseded gets only its offset. The raw records stay in the repacker for addKept.
func (c *compactor) parsePacked(a *storedAppend, from, to int64) error {
	p := &c.repacker
	p.records = p.records[:0]
	p.reader.Reset(packed.Whole(&a.header, a.bytes))

	for p.reader.Next() {
		r := &p.reader.Record
		j := judgedRecord{offset: r.Offset, replaced: true}
		if !c.keys.replaced(r.Offset) {
			j = c.judged(r, from, to)
		}
		c.records = append(c.records, j)
		p.records = append(p.records, p.reader.Raw())
	}

	if err := p.reader.Err(); err != nil {
		return a.damage(err)
	}
	return nil
}

// addKept compresses the retained records of the append parsed last into b, in the codec and the framing of its body.
func (p *repacker) addKept(b *model.Builder, a *storedAppend, kept []bool) (err error) {
	p.content = p.content[:0]
	count := 0
	for i, raw := range p.records {
		if kept[i] {
			p.content = append(p.content, raw...)
			count++
		}
	}

	method := packed.Fast(a.header.BodyCodec)
	method.Framed = packed.Framed(method.Codec, a.bytes[model.HeaderSize:])
	p.body, err = p.packer.Pack(p.body[:0], method, p.content)
	if err != nil {
		return err
	}
	b.AddPacked(method.Codec, count, len(p.content), p.body)
	return nil
}
