package compact

import (
	"millrace/engine/model"
	"millrace/packed"
)

// repacker holds what compaction needs for packed appends.
type repacker struct {
	reader  packed.Reader
	packer  packed.Packer
	records [][]byte // of the append parsed last, in the reader's memory
	content []byte
	body    []byte
}

// parsePacked decompresses a packed append into c.records, and hashes the keys at offsets [from, to). A record that is known to be
// superseded gets only its offset. The raw records stay in the repacker for addKept.
func (c *compactor) parsePacked(h *model.AppendHeader, b []byte, from, to int64) error {
	p := &c.repacker
	p.records = p.records[:0]
	p.reader.Reset(packed.Whole(h, b))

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
		return c.reader.damage(err)
	}
	return nil
}

// addKept compresses the retained records of the append parsed last into b. Like Kafka's cleaner, it uses the default level.
func (p *repacker) addKept(b *model.Builder, codec model.Codec, kept []bool) (err error) {
	p.content = p.content[:0]
	count := 0
	for i, raw := range p.records {
		if kept[i] {
			p.content = append(p.content, raw...)
			count++
		}
	}

	p.body, err = p.packer.Pack(p.body[:0], packed.Default(codec), p.content)
	if err != nil {
		return err
	}
	b.AddPacked(codec, count, len(p.content), p.body)
	return nil
}
