package packed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	strict "github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"millrace/engine/model"
	"millrace/perf"
)

// text compresses well and fills more than one block of any codec.
func text() (raw []byte) {
	rng := rand.New(rand.NewPCG(1, 2))
	words := bytes.Fields([]byte("the quick brown fox jumps over a lazy dog while seven mills turn in the race of water"))
	for range 40000 {
		raw = append(append(raw, words[rng.IntN(len(words))]...), ' ')
	}
	return append(raw, raw[len(raw)-5000:]...)
}

func compressBody(t testing.TB, codec model.Codec, raw []byte) []byte {
	t.Helper()
	body, err := new(Packer).Pack(nil, Default(codec), raw)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func lz4Frame4(t *testing.T, raw []byte, options ...lz4.Option) []byte {
	t.Helper()
	var buf bytes.Buffer
	w := lz4.NewWriter(&buf)
	if err := w.Apply(options...); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(raw); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

// lz4Announcing writes a frame that says in its header that raw has size bytes.
func lz4Announcing(t *testing.T, raw []byte, size uint64) []byte {
	frame := lz4Frame4(t, raw, lz4.SizeOption(uint64(len(raw))))
	binary.LittleEndian.PutUint64(frame[6:], size)
	frame[14] = byte(xxh32(frame[4:14]) >> 8)
	return frame
}

// lz4Linked writes a frame of linked blocks, as the C library does by default, with content checksum. raw
// repeats after period bytes.
func lz4Linked(t *testing.T, raw []byte, period int) []byte {
	t.Helper()
	le := binary.LittleEndian
	out := le.AppendUint32(nil, lz4Magic)
	out = append(out, 1<<6|lz4FlagContentChecksum, 4<<4)
	out = append(out, byte(xxh32(out[4:6])>>8))
	const block = 64 << 10
	for at := 0; at < len(raw); at += block {
		chunk := raw[at:min(at+block, len(raw))]
		// If possible, write a match into the previous block plus the five literals that the format requires; otherwise store
		// the block.
		if at >= block && len(chunk) == block && bytes.Equal(chunk, raw[at-period:at-period+block]) {
			seq := []byte{0x0f, byte(period & 0xff), byte(period >> 8)}
			length := block - 5 - 19
			for ; length >= 255; length -= 255 {
				seq = append(seq, 255)
			}
			seq = append(seq, byte(length))
			seq = append(append(seq, 0x50), chunk[block-5:]...)
			out = append(le.AppendUint32(out, uint32(len(seq))), seq...)
			continue
		}
		out = append(le.AppendUint32(out, uint32(len(chunk))|lz4Stored), chunk...)
	}
	out = le.AppendUint32(out, 0)
	return le.AppendUint32(out, xxh32(raw))
}

func xerial(version uint32, raw []byte, chunk int, emptyChunk bool) []byte {
	be := binary.BigEndian
	out := append([]byte(nil), xerialMagic...)
	out = be.AppendUint32(be.AppendUint32(out, version), version)
	for len(raw) > 0 {
		n := min(chunk, len(raw))
		block := snappy.Encode(nil, raw[:n])
		out = append(be.AppendUint32(out, uint32(len(block))), block...)
		raw = raw[n:]
		if emptyChunk {
			out = be.AppendUint32(out, 0)
			out = append(be.AppendUint32(out, 1), 0) // a block of no bytes
		}
	}
	return out
}

func zstdFrame(t *testing.T, raw []byte, options ...zstd.EOption) []byte {
	t.Helper()
	var buf bytes.Buffer
	w, err := zstd.NewWriter(&buf, options...)
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < len(raw); at += 10000 { // streamed: no content size
		if _, err := w.Write(raw[at:min(len(raw), at+10000)]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

func TestC14GoodStreams(t *testing.T) {
	raw := text()
	bare, old := snappy.Encode(nil, raw), lz4Frame4(t, raw)
	old[6] = byte(xxh32(old[:6]) >> 8)
	var u Unpacker
	half := len(raw) / 2
	cat := func(a, b []byte) []byte { return append(append([]byte(nil), a...), b...) }
	gz := func(b []byte) []byte { return compressBody(t, model.CodecGzip, b) }
	one, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		codec model.Codec
		body  []byte
		form  Form
	}{
		"snappy with S2 repeats":  {model.CodecSnappy, s2.EncodeBetter(nil, raw), Unusual},
		"lz4 old header checksum": {model.CodecLZ4, old, Legacy},
		"lz4 linked":              {model.CodecLZ4, lz4Linked(t, raw, 1), Unusual},
		"zstd skippable":          {model.CodecZstd, cat(zstdFrame(t, raw), []byte{0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0}), Unusual},
		"own snappy":              {model.CodecSnappy, compressBody(t, model.CodecSnappy, raw), Usual},
		"own lz4":                 {model.CodecLZ4, compressBody(t, model.CodecLZ4, raw), Usual},
		"own zstd":                {model.CodecZstd, compressBody(t, model.CodecZstd, raw), Usual},
		"gzip":                    {model.CodecGzip, gz(raw), Usual},
		"gzip two members":        {model.CodecGzip, cat(gz(raw[:half]), gz(raw[half:])), Unusual},
		"gzip junk":               {model.CodecGzip, append(gz(raw), 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11), Unusual},
		"gzip one byte of junk":   {model.CodecGzip, append(gz(raw), 0x1f), Unusual},
		"snappy":                  {model.CodecSnappy, bare, Usual},
		"xerial":                  {model.CodecSnappy, xerial(1, raw, 32<<10, false), Usual},
		"xerial version 0":        {model.CodecSnappy, xerial(0, raw, 32<<10, false), Unusual},
		"xerial little-endian":    {model.CodecSnappy, xerial(0x01000000, raw, 32<<10, false), Unusual},
		"xerial empty chunks":     {model.CodecSnappy, xerial(1, raw, 32<<10, true), Unusual},
		"xerial one chunk":        {model.CodecSnappy, xerial(1, raw, len(raw), false), Usual},
		"xerial concatenated": {model.CodecSnappy,
			cat(xerial(1, raw[:half], 1000, false), xerial(1, raw[half:], 1000, false)), Unusual},
		"lz4":                     {model.CodecLZ4, lz4Frame4(t, raw), Usual},
		"lz4 no content checksum": {model.CodecLZ4, lz4Frame4(t, raw, lz4.ChecksumOption(false)), Usual},
		"lz4 block checksum": {model.CodecLZ4,
			lz4Frame4(t, raw, lz4.BlockChecksumOption(true), lz4.BlockSizeOption(lz4.Block64Kb)), Unusual},
		"lz4 content size": {model.CodecLZ4,
			lz4Frame4(t, raw, lz4.SizeOption(uint64(len(raw))), lz4.BlockSizeOption(lz4.Block256Kb)), Usual},
		"lz4 two frames":            {model.CodecLZ4, cat(lz4Frame4(t, raw[:half]), lz4Frame4(t, raw[half:])), Unusual},
		"lz4 skippable":             {model.CodecLZ4, cat([]byte{0x53, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 9, 9}, lz4Frame4(t, raw)), Unusual},
		"lz4 high compression":      {model.CodecLZ4, lz4Frame4(t, raw, lz4.CompressionLevelOption(lz4.Level9)), Usual},
		"zstd without content size": {model.CodecZstd, zstdFrame(t, raw), Usual},
		"zstd with content size":    {model.CodecZstd, one.EncodeAll(raw, nil), Usual},
		"zstd two frames":           {model.CodecZstd, cat(zstdFrame(t, raw[:half]), one.EncodeAll(raw[half:], nil)), Unusual},
		"zstd checksum":             {model.CodecZstd, zstdFrame(t, raw, zstd.WithEncoderCRC(true)), Usual},
		"zstd best": {model.CodecZstd,
			zstdFrame(t, raw, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(64<<20)), Usual},
	} {
		if got, form, err := u.Unpack(c.codec, c.body, 1<<20); err != nil || form != c.form || !bytes.Equal(got, raw) {
			t.Errorf("%s: %d bytes in form %d: %v", name, len(got), form, err)
		}
	}
}

func TestC14LinkedLZ4(t *testing.T) {
	value := make([]byte, 60000)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	raw := bytes.Repeat(value, 5)
	frame := lz4Linked(t, raw, len(value))
	if len(frame) > 2*(64<<10)+len(value) {
		t.Fatal("no linked blocks")
	}
	var u Unpacker
	if got, _, err := u.Unpack(model.CodecLZ4, frame, 1<<20); err != nil || !bytes.Equal(got, raw) {
		t.Fatal(err)
	}
	// The same linked block, as the first of a second frame, must not be able to refer back into the first frame.
	lone := append([]byte(nil), frame[:7]...)
	lone = append(lone, frame[7+4+(64<<10):]...)
	if _, _, err := u.Unpack(model.CodecLZ4, append(frame, lone...), 1<<20); err == nil {
		t.Error("a frame looked back into the one before")
	}
}

func TestC14BadStreams(t *testing.T) {
	raw := text()
	flip := func(b []byte, at int) []byte {
		out := append([]byte(nil), b...)
		if at < 0 {
			at += len(out)
		}
		out[at] ^= 0x10
		return out
	}
	gz := compressBody(t, model.CodecGzip, raw)
	lz := lz4Frame4(t, raw, lz4.BlockChecksumOption(true))
	zs := zstdFrame(t, raw, zstd.WithEncoderCRC(true))
	xe := xerial(1, raw, 32<<10, false)
	sn := snappy.Encode(nil, raw)
	first := int(binary.LittleEndian.Uint32(lz[7:]))
	for name, c := range map[string]struct {
		codec model.Codec
		body  []byte
	}{
		"gzip truncated":         {model.CodecGzip, gz[:len(gz)-10]},
		"gzip bad CRC":           {model.CodecGzip, flip(gz, -8)},
		"gzip bad size":          {model.CodecGzip, flip(gz, -4)},
		"gzip garbage":           {model.CodecGzip, raw},
		"gzip nothing":           {model.CodecGzip, nil},
		"lz4 content checksum":   {model.CodecLZ4, flip(lz, -1)},
		"lz4 block checksum":     {model.CodecLZ4, flip(lz, 11+first)},
		"lz4 header checksum":    {model.CodecLZ4, flip(lz, 6)},
		"lz4 truncated":          {model.CodecLZ4, lz[:len(lz)-9]},
		"lz4 no end":             {model.CodecLZ4, lz[:len(lz)-4]},
		"lz4 garbage":            {model.CodecLZ4, raw},
		"lz4 nothing":            {model.CodecLZ4, nil},
		"lz4 announces less":     {model.CodecLZ4, lz4Announcing(t, raw, uint64(len(raw))-1)},
		"lz4 announces more":     {model.CodecLZ4, lz4Announcing(t, raw, uint64(len(raw))+1)},
		"lz4 junk":               {model.CodecLZ4, append(append([]byte(nil), lz...), 1, 2, 3, 4)},
		"zstd checksum":          {model.CodecZstd, flip(zs, -1)},
		"zstd truncated":         {model.CodecZstd, zs[:len(zs)-5]},
		"zstd garbage":           {model.CodecZstd, raw},
		"zstd nothing":           {model.CodecZstd, nil},
		"xerial chunk too long":  {model.CodecSnappy, flip(xe, 16)},
		"xerial truncated":       {model.CodecSnappy, xe[:len(xe)-1]},
		"xerial junk":            {model.CodecSnappy, append(append([]byte(nil), xe...), 1, 2)},
		"xerial header only":     {model.CodecSnappy, xe[:16]},
		"snappy truncated":       {model.CodecSnappy, sn[:len(sn)-1]},
		"snappy wrong length":    {model.CodecSnappy, flip(sn, 0)},
		"snappy announces 4 GiB": {model.CodecSnappy, append([]byte{0xff, 0xff, 0xff, 0xff, 0x0f}, sn[3:]...)},
		"snappy garbage":         {model.CodecSnappy, raw[:2000]},
		"snappy nothing":         {model.CodecSnappy, nil},
	} {
		// A stream without content is refused later, for lacking the batch's records.
		if got, _, err := new(Unpacker).Unpack(c.codec, c.body, 64<<20); len(got) > 0 || errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}

// TestBombs checks that decompression stops at the limit, and uses no more memory than that.
func TestBombs(t *testing.T) {
	const limit = 1 << 20
	raw := make([]byte, 16<<20)
	bodies := map[model.Codec][][]byte{
		model.CodecGzip:   {compressBody(t, model.CodecGzip, raw)},
		model.CodecZstd:   {zstdFrame(t, raw), compressBody(t, model.CodecZstd, raw)},
		model.CodecLZ4:    {lz4Frame4(t, raw, lz4.BlockSizeOption(lz4.Block4Mb)), lz4Frame4(t, raw, lz4.BlockSizeOption(lz4.Block64Kb))},
		model.CodecSnappy: {snappy.Encode(nil, raw), xerial(1, raw, 32<<10, false)},
	}
	one, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	bodies[model.CodecZstd] = append(bodies[model.CodecZstd], one.EncodeAll(raw, nil))
	for codec, list := range bodies {
		for i, body := range list {
			var held, most int64
			var u Unpacker
			u.Pool, u.Charge = perf.NewPool(0), func(n int64) bool {
				held += n
				most = max(most, held)
				return true
			}
			if _, _, err := u.Unpack(codec, body, limit); !errors.Is(err, ErrTooLarge) {
				t.Errorf("%s %d: %v", codec, i, err)
			}
			u.Release()
			if held != 0 || most > 2*limit {
				t.Errorf("%s %d: %d bytes held, %d at most", codec, i, held, most)
			}
		}
	}
}

// TestLZ4Announced checks that a frame whose announced size is too large is refused without allocating more memory.
func TestLZ4Announced(t *testing.T) {
	var u Unpacker
	u.Pool, u.Charge = perf.NewPool(0), func(n int64) bool {
		if n > 64<<10 { // the initial buffer of any batch
			t.Errorf("%d bytes asked for", n)
		}
		return true
	}
	for _, size := range []uint64{64<<20 + 1, math.MaxUint64} {
		if _, _, err := u.Unpack(model.CodecLZ4, lz4Announcing(t, make([]byte, 1000), size), 64<<20); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a frame of %d bytes: %v", size, err)
		}
	}
}

func TestXXH32(t *testing.T) {
	var abc []byte
	for i := range 300 {
		abc = append(abc, byte(i*7))
	}
	for n, want := range map[int]uint32{0: 0x02cc5d05} {
		if got := xxh32(abc[:n]); got != want {
			t.Errorf("%d bytes: %08x, want %08x", n, got, want)
		}
	}
	if got := xxh32([]byte("a")); got != 0x550d7456 {
		t.Errorf("%08x", got)
	}
	if got := xxh32([]byte("Nobody inspects the spammish repetition")); got != 0xe2293b2f {
		t.Errorf("%08x", got)
	}
}

// The library that is compared here reads no framing.
func TestC13SnappyIsWrittenBareOrFramed(t *testing.T) {
	var packer Packer
	var unpacker Unpacker
	for _, size := range []int{1, 100, snappyWindow, snappyWindow + 1, 3*packStepBytes + 5} {
		content := bytes.Repeat([]byte("a line of the log\n"), size)[:size]
		framed, _ := packer.Pack(nil, Method{Codec: model.CodecSnappy, Framed: true}, content)
		got, form, err := unpacker.Unpack(model.CodecSnappy, framed, 1<<20)
		if err != nil || form != Usual || !Framed(model.CodecSnappy, framed) || !bytes.Equal(got, content) {
			t.Errorf("%d bytes have become %d in the framing %.16x, of form %d: %v", size, len(got), framed, form, err)
		}

		bare, _ := packer.Pack(nil, Default(model.CodecSnappy), content)
		if got, err = strict.Decode(nil, bare); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%d bytes have become %d: %v", size, len(got), err)
		}
	}
}
