package chunkformat

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/perf"
)

const identity = 0x5eed1234

// generator makes appends of every kind.
type generator struct {
	*rand.Rand
	end, now  int64
	sequences [4]int32
	plainOnly bool // no append is packed or irregular
}

func newGenerator(seed uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, 1)), end: 1000, now: 1_800_000_000_000, sequences: [4]int32{0, 77, math.MaxInt32 - 9}}
}

func pick[T any](g *generator, of ...T) T { return of[g.IntN(len(of))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) noise(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(g.Uint32())
	}
	return b
}

// json returns a document with nesting, arrays, optional fields, escapes and white space.
func (g *generator) json(depth int, key []byte) string {
	space := pick(g, "", "", "", " ", "\n  ")
	switch kind := g.IntN(9); {
	case depth == 0 || (kind == 0 && depth < 3):
		var fields []string
		for _, name := range []string{"id", "time", "a name that is longer than thirty-two bytes", `say \"x\"`, fmt.Sprint("n", g.IntN(400))} {
			if !g.oneIn(4) {
				fields = append(fields, `"`+name+`"`+pick(g, ":", ":", ": ", " : ")+g.json(depth+1, key))
			}
		}
		return "{" + space + strings.Join(fields, ","+space) + "}"
	case kind == 1 && depth < 3:
		return "[" + g.json(depth+1, key) + "," + space + g.json(depth+1, key) + "]"
	case kind == 2:
		return pick(g, `"`+string(key)+`"`, string(key))
	case kind == 3:
		return fmt.Sprint(g.now)
	}
	return pick(g, "null", "true", "-1.5e3", `""`, `"a\\"`, `"b\",c"`, "[]", "{}",
		`"`+strings.Repeat("long ", g.IntN(60))+`"`, fmt.Sprint(g.IntN(999)))
}

// value returns JSON, what is nearly JSON, or something else.
func (g *generator) value(key []byte) []byte {
	v := []byte(g.json(0, key))
	switch g.IntN(12) {
	case 0:
		return pick(g, nil, []byte{}, g.noise(g.IntN(80)), g.logLine())
	case 1:
		return v[:g.IntN(len(v))]
	case 2:
		v[g.IntN(len(v))] = pick[byte](g, '"', '\\', ':', '[', ']', '{', '}', ' ', 0, 0xff)
	case 3:
		return slices.Concat(pick(g, []byte{0, 0, 0, 0, 7}, []byte("[")), v, pick(g, nil, []byte("\n"), []byte(`"`), []byte("[1")))
	}
	return v
}

func (g *generator) logLine() []byte {
	return fmt.Appendf(nil, `10.0.%d.%d - - [%s] "GET /%s/%d HTTP/1.1" %d %d "-" "%s"`, g.IntN(3), g.IntN(200),
		time.UnixMilli(g.now).UTC().Format("02/Jan/2006:15:04:05 -0700"), pick(g, "orders", "items", "static/img"), g.IntN(500),
		pick(g, 200, 200, 200, 404), g.IntN(9000), pick(g, "curl/8.5.0", "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0"))
}

func (g *generator) event(key []byte) []byte {
	service := pick(g, "checkout", "catalog", "search", "billing")
	return fmt.Appendf(nil, `{"time":"%s","level":"%s","service":"%s","host":"%s-%d.eu-west-1","user":"%s","request":{"method":"%s",`+
		`"path":"/api/v2/%s/%d","status":%d},"duration_ms":%d,"trace":"%016x","message":"request done"}`,
		time.UnixMilli(g.now).UTC().Format("2006-01-02T15:04:05.000Z"), pick(g, "info", "info", "info", "warn"),
		service, service, g.IntN(4), key,
		pick(g, "GET", "GET", "POST"), pick(g, "orders", "items"), g.IntN(10_000), pick(g, 200, 200, 200, 404), g.IntN(300), g.Uint64())
}

func (g *generator) record(offset int64) model.Record {
	r := model.Record{Offset: offset, TimestampDelta: pick(g, 0, 0, 1, -3, 200, g.Int64N(1e12), int64(g.Uint64()))}
	r.Key = pick(g, nil, []byte{}, []byte("12345"), fmt.Append(nil, "user-", g.IntN(500)), g.noise(g.IntN(200)))
	r.Value = g.value(r.Key)
	if g.oneIn(3) {
		r.Headers = append([]byte{2, 2, 'h', 8}, g.noise(4)...)
	}
	if g.oneIn(5) {
		r.ProtocolData = append([]byte{2}, g.noise(g.IntN(3))...)
		r.Expiry = pick(g, 0, g.now+60_000, math.MinInt64)
	}
	return r
}

// header returns that of the next append, which covers count offsets.
func (g *generator) header(count int) model.AppendHeader {
	producer := g.IntN(len(g.sequences))
	first := g.sequences[producer]
	g.sequences[producer] = (first + int32(count)) & math.MaxInt32
	g.end += int64(count)
	return model.AppendHeader{
		Kind: model.KindData, Identity: identity, BaseOffset: g.end - int64(count), LastOffset: g.end - 1, BaseTimestamp: g.now,
		MaxTimestamp: g.now, ProducerID: 1000 + int64(producer), BaseSequence: first, LastSequence: (first + int32(count) - 1) & math.MaxInt32,
	}
}

// steady returns a chunk of at most size bytes as four producers write it, at about 1,000 records a second.
func (g *generator) steady(size, batch int, next func() (key, value []byte)) (appends []byte) {
	for {
		var b model.Builder
		h := g.header(batch)
		b.Begin(appends, identity, &h, h.BaseOffset)
		for i := range int64(batch) {
			key, value := next()
			b.Add(&model.Record{Offset: h.BaseOffset + i, TimestampDelta: g.now - h.BaseTimestamp, Key: key, Value: value})
			b.Header.MaxTimestamp = g.now
			g.now += g.Int64N(3)
		}
		more := b.Finish(nil)
		if len(more) > size && len(appends) > 0 {
			return appends
		}
		appends = more
	}
}

// any adds an append of any kind.
func (g *generator) any(dst []byte) []byte {
	g.now += pick[int64](g, 0, 1, 5, -2000)
	g.end += pick[int64](g, 0, 0, 0, 0, 3, 1<<40)
	count := pick(g, 1, 1, 2, 5, 30)
	h := g.header(count)
	h.LeaderEpoch = pick[int32](g, 0, 0, 7, -1)
	h.Codec = pick(g, model.CodecNone, model.CodecLZ4)
	h.Flags = pick(g, 0, 0, model.FlagLogAppendTime, model.FlagTransactional, model.FlagDeleteHorizon)
	h.DeleteHorizon = g.now + 86_400_000
	h.TransactionStarted = pick(g, 0, 0, g.now)
	h.MaxTimestamp = pick(g, g.now, g.now+200, -1)
	if g.oneIn(4) {
		h.ProducerID = pick(g, -1, g.Int64())
		h.ProducerEpoch = pick[int16](g, -1, math.MaxInt16)
		h.BaseSequence = pick(g, -1, int32(g.Uint32()))
		h.LastSequence = pick(g, -1, int32(g.Uint32()))
	}

	var b model.Builder
	b.Begin(dst, identity, &h, h.BaseOffset)
	kind := g.IntN(16)
	switch {
	case kind == 0:
		b.Header.Kind = model.KindEmpty
		b.Header.MaxTimestamp = pick[int64](g, -1, model.LostTimestamp)
		return b.Finish(nil)
	case kind == 1:
		b.Header.Kind = model.KindControl
		b.Header.Flags |= model.FlagControl
		b.AddMarker(h.BaseOffset, model.Marker{})
		return b.Finish(nil)
	case kind == 2 && !g.plainOnly:
		b.AddPacked(model.CodecZstd, count, 100*count, g.noise(1+g.IntN(100)))
		return b.Finish(nil)
	case kind == 3 && !g.plainOnly:
		return appendPlaceholder(dst, h)
	}

	var records [][]byte
	compacted := g.oneIn(4)
	for offset := h.BaseOffset; offset <= h.LastOffset; offset++ {
		if !compacted || g.oneIn(2) || (offset == h.LastOffset && records == nil) {
			r := g.record(offset)
			b.Begin(nil, identity, &h, h.BaseOffset)
			b.Add(&r)
			records = append(records, b.Finish(nil)[model.HeaderSize+model.BlockHeaderSize:])
		}
	}
	if kind == 4 && !g.plainOnly {
		g.spoil(records)
	}
	return appendBlocks(dst, h, slices.Collect(slices.Chunk(records, pick(g, 100, 100, 1, 4))))
}

// spoil changes a record into one that no Builder writes.
func (g *generator) spoil(records [][]byte) {
	i := g.IntN(len(records))
	withMetadata := func(metadata ...byte) []byte {
		b := binary.BigEndian.AppendUint32(slices.Clone(records[i][:8]), uint32(12+len(metadata)))
		return slices.Concat(binary.BigEndian.AppendUint32(b, uint32(len(metadata))), metadata, make([]byte, 8))
	}
	records[i] = pick(g, withMetadata(0), withMetadata(model.MetaTimestamp, 0), withMetadata(model.MetaTimestamp, 0x82, 0),
		withMetadata(model.MetaKey, 0x80, 0), withMetadata(model.MetaExpiry, 0, 0, 0, 0, 0, 0, 0, 0), withMetadata(0x80),
		append(withMetadata(), 1), records[0], g.noise(40))
}

// appendBlocks adds an append whose blocks have the given encoded records.
func appendBlocks(dst []byte, h model.AppendHeader, blocks [][][]byte) []byte {
	be := binary.BigEndian
	start := len(dst)
	dst = append(dst, make([]byte, model.HeaderSize)...)
	for i, records := range blocks {
		var flags uint32
		if i == 0 {
			flags |= firstBlock
		}
		if i == len(blocks)-1 {
			flags |= lastBlock
		}
		content := slices.Concat(records...)
		var block []byte
		for _, field := range []uint32{uint32(len(content)), uint32(len(dst) - start), uint32(len(records)), flags << 24} {
			block = be.AppendUint32(block, field)
		}
		block = append(block, content...)
		dst = append(be.AppendUint32(dst, perf.UpdateCRC32C(identity, block)), block...)
		h.RecordCount += uint32(len(records))
	}
	h.BlockCount = uint32(len(blocks))
	h.Length = uint32(len(dst) - start)
	h.Put(dst[start:])
	return dst
}

// mixed returns count appends of any kinds.
func (g *generator) mixed(count int) (appends []byte) {
	for range count {
		appends = g.any(appends)
	}
	return appends
}

// describe returns the chunk of some appends.
func describe(appends []byte, method Method) Chunk {
	c := Chunk{Bytes: int64(len(appends)), Method: method}
	for len(appends) > 0 {
		length, last := model.PeekAppend(appends)
		c.End = last + 1
		appends = appends[length:]
	}
	return c
}

// loads are kinds of records that are common.
var loads = []struct {
	name string
	next func(g *generator) (key, value []byte)
}{
	{"events", func(g *generator) (key, value []byte) {
		key = fmt.Append(nil, "user-", g.IntN(100_000))
		return key, g.event(key)
	}},
	{"lines", func(g *generator) (key, value []byte) { return nil, g.logLine() }},
	{"documents", func(g *generator) (key, value []byte) { return nil, []byte(g.json(0, nil)) }},
	{"random", func(g *generator) (key, value []byte) { return nil, g.noise(1000) }},
}
