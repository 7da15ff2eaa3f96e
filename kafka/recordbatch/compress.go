package recordbatch

import (
	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
	"millrace/packed"
	"millrace/perf"
)

// An append is the stored form of a batch. It is "decoded" if it holds its records in blocks, and "packed" if it keeps them as one
// compressed body in Kafka's format.

// compressorKeepMax is the largest buffer that a Compressor keeps for its next call.
const compressorKeepMax = 1 << 20

// Compressor encodes like AppendBatches, but it compresses decoded appends, and decompresses packed appends that cannot be sent
// as they are. It belongs to one goroutine at a time, and is too slow for event loops.
type Compressor struct {
	Method packed.Method // for fetchcodec.Named
	Pool   *perf.Pool    // optional

	plain  []byte // the batch before compression
	packer packed.Packer
	reader packed.Reader
}

// AppendBatches is like the function AppendBatches, but also serves the appends that need a Compressor. A batch stays uncompressed unless
// that saves a tenth, or the topic names the codec and the batch does not grow beyond MaxBytes. MaxBytes also limits each batch before
// compression. Pooled memory that was used to decompress packed appends is given back before the call returns.
func (c *Compressor) AppendBatches(dst []byte, in *Input, res *Result) ([]byte, error) {
	e := encoding{in: in, start: len(dst), compressor: c, paths: pathsOf(in.Thresholds)}
	c.reader.Pool = c.Pool
	dst, err := e.run(dst, res)
	c.reader.Close()
	if cap(c.plain) > compressorKeepMax {
		c.plain = nil
	}
	return dst, err
}

// block appends the compressed batch of a stored block's records from the offset from on. last says that the block ends its append.
// The batch is first encoded uncompressed into c.plain. With AtLeastOne, the first record of the output is served even if it exceeds
// the limit. seal writes the batch header and checksum at e.batch.
func (c *Compressor) block(e *encoding, dst, records []byte, last bool, from int64) ([]byte, error) {
	used := len(dst) - e.start
	limit := e.in.MaxBytes - used
	var err error
	c.plain, err = e.encode(c.plain[:0], records, last, limit, e.in.AtLeastOne && used == 0, from)
	if err != nil || e.records == 0 {
		return dst, err
	}

	e.batch = len(dst)
	named := e.in.Mode == fetchcodec.Named
	method := c.Method
	if !named {
		method = packed.Fast(e.in.Header.Codec)
	}
	if h := &e.in.Header; h.Codec == model.CodecSnappy {
		method.Framed = h.Flags&model.FlagFramed != 0
	}
	out, err := c.packer.Pack(append(dst, c.plain[:HeaderSize]...), method, c.plain[HeaderSize:])
	if err != nil {
		return dst, err
	}
	size := len(out) - e.batch
	if (named && size <= max(len(c.plain), limit)) || packed.Worthwhile(size-HeaderSize, len(c.plain)-HeaderSize) {
		e.seal(out, method.Codec)
		return out, nil
	}

	dst = append(dst, c.plain...)
	e.seal(dst, model.CodecNone)
	return dst, nil
}
