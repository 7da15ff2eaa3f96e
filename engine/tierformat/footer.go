package tierformat

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/perf"
)

const (
	// TrailerSize is the size of the trailer at the end of an object, which holds the size of the footer.
	TrailerSize = 16
	version     = 1
	magic       = "MRTO"
)

// Footer describes an object. A parsed one is shared and never changed.
type Footer struct {
	Shard model.ShardID
	Ref
	End       int64 // the offset after the object's last record
	LastEpoch int32 // leader epoch of offset End-1
	Start     int64 // the log start offset at the upload
	Uploaded  int64 // milliseconds
	// Partial marks an object of a new chain that has not yet caught up with the chain that it will replace.
	Partial bool

	Chunks    []Chunk
	Aborted   []model.Aborted // in marker order
	Producers Section
	// Manifest ends with the object's own entry, which is not stored.
	Manifest Manifest
}

// Section is a checksummed range of an object's bytes.
type Section struct {
	Position, Size int64
	CRC            uint32
}

// Verify checks the bytes of the section.
func (s Section) Verify(b []byte) error {
	if int64(len(b)) != s.Size || perf.CRC32C(b) != s.CRC {
		return fmt.Errorf("%w: section at %d: %w", ErrDamaged, s.Position, model.ErrChecksum)
	}
	return nil
}

// ChunksFrom returns the chunks that end above offset.
func (f *Footer) ChunksFrom(offset int64) []Chunk {
	return f.Chunks[sort.Search(len(f.Chunks), func(i int) bool { return f.Chunks[i].End > offset }):]
}

// AppendAborted adds the aborted transactions that overlap the offsets [from, upTo) to dst.
func AppendAborted(dst, all []model.Aborted, from, upTo int64) []model.Aborted {
	for _, a := range all[sort.Search(len(all), func(i int) bool { return all[i].Last >= from }):] {
		if a.First < upTo {
			dst = append(dst, a)
		}
	}
	return dst
}

// ownEntry returns the manifest entry that summarizes this object.
func (f *Footer) ownEntry() Entry {
	e := Entry{Ref: f.Ref, From: f.Base, End: f.End, ObjectBytes: f.Size, MaxTimestamp: math.MinInt64}
	for _, c := range f.Chunks {
		e.Bytes, e.MaxTimestamp = e.Bytes+c.Bytes, max(e.MaxTimestamp, c.MaxTimestamp)
	}
	e.Time = e.MaxTimestamp
	if e.Time < 0 || slices.ContainsFunc(f.Chunks, Chunk.undated) {
		e.Time = max(e.Time, f.Uploaded)
	}
	return e
}

func appendInts(dst []byte, values ...int64) []byte {
	for _, v := range values {
		dst = binary.AppendVarint(dst, v)
	}
	return dst
}

func appendID(dst []byte, id ID) []byte {
	return appendInts(dst, id.Sequence, int64(id.LeaderEpoch), id.Base, int64(id.Random))
}

func readID(r *fields.Reader) ID { return ID{r.Varint(), r.Int32(), r.Varint(), uint64(r.Varint())} }

// append encodes the footer and the trailer. The manifest must not include the object's own entry yet.
func (f *Footer) append(dst []byte) []byte {
	begin := len(dst)
	dst = appendID(appendInts(append(dst, f.Shard.Topic[:]...), int64(f.Shard.Partition)), f.ID)
	dst = fields.AppendBool(appendInts(dst, int64(f.LastEpoch), f.Start, f.Uploaded), f.Partial)
	dst = binary.AppendUvarint(dst, uint64(len(f.Chunks)))
	for _, c := range f.Chunks {
		dst = fields.AppendBool(appendInts(dst, c.End-c.Base, c.Size, c.Bytes, c.MaxTimestamp), c.Compressed)
	}
	dst = binary.AppendUvarint(appendInts(dst, f.Producers.Size, int64(f.Producers.CRC)), uint64(len(f.Aborted)))
	for _, a := range f.Aborted {
		dst = appendInts(dst, a.ProducerID, a.First, a.Last)
	}
	dst = binary.AppendUvarint(dst, uint64(len(f.Manifest)))
	for _, e := range f.Manifest {
		dst = appendInts(appendID(dst, e.ID), e.Size, e.FooterSize, e.From, e.End, e.Bytes, e.ObjectBytes, e.MaxTimestamp, e.Time)
		dst = fields.AppendBool(dst, e.Run)
	}
	dst = binary.BigEndian.AppendUint32(dst, perf.CRC32C(dst[begin:]))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(dst)-begin+TrailerSize-4))
	return append(binary.BigEndian.AppendUint32(dst, version), magic...)
}

// FooterSize returns the size of an object's footer, including the trailer. tail is the end of the object, and size its length.
func FooterSize(tail []byte, size int64) (int64, error) {
	if len(tail) < TrailerSize || string(tail[len(tail)-len(magic):]) != magic {
		return 0, fmt.Errorf("%w: no trailer", ErrDamaged)
	}
	trailer := tail[len(tail)-TrailerSize:]
	if v := binary.BigEndian.Uint32(trailer[8:]); v != version {
		return 0, fmt.Errorf("%w: version %d, this program knows %d", ErrVersion, v, version)
	}
	n := int64(binary.BigEndian.Uint32(trailer[4:]))
	if n < TrailerSize || n > size {
		return 0, fmt.Errorf("%w: footer of %d bytes in an object of %d", ErrDamaged, n, size)
	}
	return n, nil
}

// ParseFooter parses b, the last ref.FooterSize bytes of an object, and checks that the object is the one that shard and ref
// name. It does not retain b.
func ParseFooter(b []byte, shard model.ShardID, ref Ref) (*Footer, error) {
	n, err := FooterSize(b, ref.Size)
	if err != nil {
		return nil, err
	}
	body := b[:len(b)-TrailerSize]
	if n != int64(len(b)) || n != ref.FooterSize || perf.CRC32C(body) != binary.BigEndian.Uint32(b[len(body):]) {
		return nil, fmt.Errorf("%w: footer: %w", ErrDamaged, model.ErrChecksum)
	}
	r := fields.New(body)
	f := &Footer{Shard: model.ShardID{Topic: r.ID(), Partition: r.Int32()}, Ref: Ref{readID(&r), ref.Size, n},
		LastEpoch: r.Int32(), Start: r.Varint(), Uploaded: r.Varint(), Partial: r.Bool()}
	f.readChunks(&r)
	f.Aborted = make([]model.Aborted, r.Count(3))
	for i := range f.Aborted {
		f.Aborted[i] = model.Aborted{ProducerID: r.Varint(), First: r.Varint(), Last: r.Varint()}
	}
	f.readManifest(&r)
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("%w: footer: %w", ErrDamaged, err)
	}
	if f.Shard != shard || f.ID != ref.ID {
		return nil, fmt.Errorf("%w: it is a copy of %s", ErrDamaged, f.Name(f.Shard))
	}
	return f, nil
}

// readChunks reads the chunk index and computes the positions of the chunks and the producer section, which are contiguous.
func (f *Footer) readChunks(r *fields.Reader) {
	f.Chunks, f.End = make([]Chunk, r.Count(5)), f.Base
	var position int64
	for i := range f.Chunks {
		c := Chunk{Base: f.End, End: f.End + r.Varint(), Position: position, Size: r.Varint(), Bytes: r.Varint(),
			MaxTimestamp: r.Varint(), Compressed: r.Bool()}
		badSize := c.Size < 1 || c.Size > c.Bytes || c.Bytes > math.MaxInt32 || !c.Compressed && c.Size != c.Bytes
		if c.Base < 0 || c.End <= c.Base || badSize {
			r.Fail(fmt.Errorf("chunk %d: %w", i, model.ErrMalformed))
		}
		f.Chunks[i], f.End, position = c, c.End, position+c.Size
	}
	f.Producers = Section{position, r.Varint(), uint32(r.Varint())}
	if len(f.Chunks) == 0 || f.Producers.Size < 0 || f.Producers.Size != f.Size-f.FooterSize-position {
		r.Fail(fmt.Errorf("its parts do not add up to %d bytes", f.Size))
	}
}

func (f *Footer) readManifest(r *fields.Reader) {
	f.Manifest = make(Manifest, r.Count(13)+1)
	for i := range f.Manifest {
		e := &f.Manifest[i]
		if i == len(f.Manifest)-1 {
			*e = f.ownEntry()
		} else {
			*e = Entry{Ref: Ref{readID(r), r.Varint(), r.Varint()}, From: r.Varint(), End: r.Varint(), Bytes: r.Varint(),
				ObjectBytes: r.Varint(), MaxTimestamp: r.Varint(), Time: r.Varint(), Run: r.Bool()}
		}
		follows := i == 0 || e.From == f.Manifest[i-1].End && (!e.Run || f.Manifest[i-1].Run)
		if !follows || e.End <= e.From || e.FooterSize < TrailerSize || e.FooterSize > min(e.Size, math.MaxInt32) {
			r.Fail(fmt.Errorf("entry %d of the manifest: %w", i, model.ErrMalformed))
		}
	}
}
