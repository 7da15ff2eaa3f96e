package intact

import (
	"path/filepath"
	"testing"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// putOne writes a segment with one record, whose value has one byte.
func (c *cluster) putOne(dir string, codec model.Codec, value byte, producer int64) {
	b := make([]byte, ondisk.SegmentHeaderSize)
	(&ondisk.SegmentHeader{Shard: shard, Number: 1, Generation: 1}).Put(b)
	var builder model.Builder
	builder.Begin(b, shard.Identity(), &model.AppendHeader{Kind: model.KindData, ProducerID: producer}, 0)
	if codec == model.CodecNone {
		builder.AddValue(0, 0, []byte{value})
	} else {
		list := []byte{14, 0, 0, 0, 1, 2, value, 0}
		body, err := new(packed.Packer).Pack(nil, packed.Default(codec), list)
		c.check(err)
		builder.AddPacked(codec, 1, len(list), body)
	}

	path := filepath.Join(dir, shard.String(), ondisk.SegmentName(1))
	c.check(c.disk.MkdirAll(filepath.Dir(path)))
	c.check(ondisk.ReplaceFile(c.disk, path, builder.Finish(nil), true))
}

func TestCopiesMayDifferOnlyInTheirForm(t *testing.T) {
	f := func(codec model.Codec, value byte, producer int64, mixed, differ bool) {
		t.Helper()
		c := newCluster(t)
		c.putOne("/a", model.CodecNone, 'v', 7)
		c.putOne("/b", codec, value, producer)
		if got := c.Mix(shard); got != (Mix{Replicas: mixed}) {
			t.Errorf("%s: got %+v", codec, got)
		}
		if _, err := c.CompareForms(); (err != nil) != differ {
			t.Errorf("%s with the value %c of producer %d: got %v", codec, value, producer, err)
		}
	}
	f(model.CodecNone, 'v', 7, false, false)
	f(model.CodecSnappy, 'v', 7, true, false)
	f(model.CodecSnappy, 'w', 7, true, true)
	f(model.CodecSnappy, 'v', 8, true, true)
}
