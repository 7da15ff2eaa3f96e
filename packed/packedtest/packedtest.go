// Package packedtest writes and reads appends of both kinds for tests of the log.
package packedtest

import (
	"math"
	"sync"

	"millrace/engine/model"
	"millrace/packed"
)

// Codec state is costly to create.
var (
	mu      sync.Mutex
	packer  packed.Packer
	readers = sync.Pool{New: func() any { return new(packed.Reader) }}
)

// Mixed picks a codec from a sequence number, such that two appends in three are uncompressed.
func Mixed(n int64) model.Codec {
	if n%3 != 0 {
		return model.CodecNone
	}
	return 1 + model.Codec(uint64(n)%uint64(model.CodecMax))
}

// Add gives b all its records, packed unless codec is CodecNone.
func Add(b *model.Builder, codec model.Codec, records []model.Record) error {
	var list []byte
	for i := range records {
		if codec == model.CodecNone {
			b.Add(&records[i])
		} else {
			list = packed.AppendRecord(list, &records[i], records[i].Offset-b.Header.BaseOffset)
		}
	}
	if list == nil {
		return nil
	}
	mu.Lock()
	defer mu.Unlock()
	body, err := packer.Pack(nil, packed.Default(codec), list)
	b.AddPacked(codec, len(records), len(list), body)
	return err
}

// Walk visits the records of s from s.From on and returns the offset to continue at.
func Walk(s packed.Source, visit func(*model.Record)) (next int64, err error) {
	r := readers.Get().(*packed.Reader)
	defer readers.Put(r)
	s.UpTo = math.MaxInt64
	for r.Reset(s); r.Next(); {
		visit(&r.Record)
	}
	return r.NextOffset(), r.Err()
}
