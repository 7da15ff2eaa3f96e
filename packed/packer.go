package packed

import (
	"fmt"
	"io"
	"slices"

	"millrace/engine/model"
	"millrace/perf"
)

// packStepBytes is the number of bytes compressed between two yields of the CPU.
const packStepBytes = 128 << 10

// writer compresses one stream after another.
type writer interface {
	io.WriteCloser
	// begin starts a stream of size bytes.
	begin(out *appender, size int)
}

// appender writes to the end of a slice.
type appender struct{ b []byte }

func (a *appender) Write(p []byte) (int, error) {
	a.b = append(a.b, p...)
	return len(p), nil
}

// Packer compresses into the forms that the common clients write. The zero value is ready. It keeps one compressor per codec
// and is too slow for event loops.
type Packer struct {
	out     appender
	writers [model.CodecMax + 1]writer
	levels  [model.CodecMax + 1]int
}

// Prepare creates the compressor for m unless it exists, and reports an invalid codec or level.
func (p *Packer) Prepare(m Method) error {
	if !known(m.Codec) {
		return fmt.Errorf("%w: %s", ErrCodec, m.Codec)
	}
	if p.writers[m.Codec] != nil && p.levels[m.Codec] == m.Level {
		return nil
	}
	w, err := codecs[m.Codec].newWriter(m.Level)
	if err != nil {
		return fmt.Errorf("compressor %s level %d: %w", m.Codec, m.Level, err)
	}
	p.writers[m.Codec], p.levels[m.Codec] = w, m.Level
	return nil
}

// Pack appends the compressed content to dst.
func (p *Packer) Pack(dst []byte, m Method, content []byte) ([]byte, error) {
	if err := p.Prepare(m); err != nil {
		return dst, err
	}
	w := p.writers[m.Codec]
	if snappy, ok := w.(*snappyWriter); ok {
		snappy.framed = m.Framed
	}
	p.out.b = dst
	defer func() { p.out.b = nil }()
	w.begin(&p.out, len(content))
	var y perf.Yielder
	for step := range slices.Chunk(content, packStepBytes) {
		if _, err := w.Write(step); err != nil {
			return dst, err
		}
		if len(step) == packStepBytes {
			y.GiveWay()
		}
	}
	if err := w.Close(); err != nil {
		return dst, err
	}
	return p.out.b, nil
}
