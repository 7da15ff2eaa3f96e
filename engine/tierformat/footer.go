package tierformat

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/perf"
)

const (
	// TrailerSize is the size of the trailer at the end of an object, which holds the size of the footer.
	TrailerSize = 16
	magic       = "MRTO"
	// An object has the later version only if it has a chunk of the method Streams, so that earlier releases read all others.
	firstVersion = 1
	version      = 2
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

	Chunks    []chunkformat.Chunk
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
func (f *Footer) ChunksFrom(offset int64) []chunkformat.Chunk {
	return f.Chunks[sort.Search(len(f.Chunks), func(i int) bool { return f.Chunks[i].End > offset }):]
}

// AppendAborted adds the aborted transactions that overlap the offsets [from, upTo) to dst.
func AppendAborted(dst, all []model.Aborted, from, upTo int64) []model.Aborted {
	first := sort.Search(len(all), func(i int) bool { return all[i].Last >= from })
	for _, a := range all[first:] {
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
		e.Bytes += c.Bytes
		e.MaxTimestamp = max(e.MaxTimestamp, c.MaxTimestamp)
	}

	e.Time = e.MaxTimestamp
	if e.Time < 0 || slices.ContainsFunc(f.Chunks, chunkformat.Chunk.Undated) {
		e.Time = max(e.Time, f.Uploaded)
	}
	return e
}

func appendID(dst []byte, id ID) []byte {
	dst = binary.AppendVarint(dst, id.Sequence)
	dst = binary.AppendVarint(dst, int64(id.LeaderEpoch))
	dst = binary.AppendVarint(dst, id.Base)
	return binary.AppendVarint(dst, int64(id.Random))
}

func readID(r *fields.Reader) (id ID) {
	id.Sequence = r.Varint()
	id.LeaderEpoch = r.Int32()
	id.Base = r.Varint()
	id.Random = uint64(r.Varint())
	return id
}

func appendEntry(dst []byte, e Entry) []byte {
	dst = appendID(dst, e.ID)
	dst = binary.AppendVarint(dst, e.Size)
	dst = binary.AppendVarint(dst, e.FooterSize)
	dst = binary.AppendVarint(dst, e.From)
	dst = binary.AppendVarint(dst, e.End)
	dst = binary.AppendVarint(dst, e.Bytes)
	dst = binary.AppendVarint(dst, e.ObjectBytes)
	dst = binary.AppendVarint(dst, e.MaxTimestamp)
	dst = binary.AppendVarint(dst, e.Time)
	return fields.AppendBool(dst, e.Run)
}

func readEntry(r *fields.Reader) (e Entry) {
	e.ID = readID(r)
	e.Size = r.Varint()
	e.FooterSize = r.Varint()
	e.From = r.Varint()
	e.End = r.Varint()
	e.Bytes = r.Varint()
	e.ObjectBytes = r.Varint()
	e.MaxTimestamp = r.Varint()
	e.Time = r.Varint()
	e.Run = r.Bool()
	return e
}

// append encodes the footer and the trailer. The manifest must not include the object's own entry yet.
func (f *Footer) append(dst []byte) []byte {
	begin := len(dst)
	dst = append(dst, f.Shard.Topic[:]...)
	dst = binary.AppendVarint(dst, int64(f.Shard.Partition))
	dst = appendID(dst, f.ID)
	dst = binary.AppendVarint(dst, int64(f.LastEpoch))
	dst = binary.AppendVarint(dst, f.Start)
	dst = binary.AppendVarint(dst, f.Uploaded)
	dst = fields.AppendBool(dst, f.Partial)

	dst = binary.AppendUvarint(dst, uint64(len(f.Chunks)))
	for _, c := range f.Chunks {
		dst = binary.AppendVarint(dst, c.End-c.Base)
		dst = binary.AppendVarint(dst, c.Size)
		dst = binary.AppendVarint(dst, c.Bytes)
		dst = binary.AppendVarint(dst, c.MaxTimestamp)
		dst = append(dst, byte(c.Method))
	}

	dst = binary.AppendVarint(dst, f.Producers.Size)
	dst = binary.AppendVarint(dst, int64(f.Producers.CRC))

	dst = binary.AppendUvarint(dst, uint64(len(f.Aborted)))
	for _, a := range f.Aborted {
		dst = binary.AppendVarint(dst, a.ProducerID)
		dst = binary.AppendVarint(dst, a.First)
		dst = binary.AppendVarint(dst, a.Last)
	}

	dst = binary.AppendUvarint(dst, uint64(len(f.Manifest)))
	for _, e := range f.Manifest {
		dst = appendEntry(dst, e)
	}

	body := dst[begin:]
	dst = binary.BigEndian.AppendUint32(dst, perf.CRC32C(body))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(body)+TrailerSize))
	dst = binary.BigEndian.AppendUint32(dst, f.version())
	return append(dst, magic...)
}

func (f *Footer) version() uint32 {
	if slices.ContainsFunc(f.Chunks, func(c chunkformat.Chunk) bool { return c.Method == chunkformat.Streams }) {
		return version
	}
	return firstVersion
}

// FooterSize returns the size of an object's footer, including the trailer. tail is the end of the object, and size its length.
func FooterSize(tail []byte, size int64) (int64, error) {
	if len(tail) < TrailerSize || string(tail[len(tail)-len(magic):]) != magic {
		return 0, fmt.Errorf("%w: no trailer", ErrDamaged)
	}
	trailer := tail[len(tail)-TrailerSize:]
	if v := binary.BigEndian.Uint32(trailer[8:]); v < firstVersion || v > version {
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
	f := &Footer{Ref: Ref{Size: ref.Size, FooterSize: n}}
	f.Shard.Topic = r.ID()
	f.Shard.Partition = r.Int32()
	f.ID = readID(&r)
	f.LastEpoch = r.Int32()
	f.Start = r.Varint()
	f.Uploaded = r.Varint()
	f.Partial = r.Bool()
	f.readChunks(&r)
	f.Aborted = make([]model.Aborted, r.Count(3 /* elementBytes */))
	for i := range f.Aborted {
		f.Aborted[i].ProducerID = r.Varint()
		f.Aborted[i].First = r.Varint()
		f.Aborted[i].Last = r.Varint()
	}
	f.readManifest(&r)

	if err := r.End(); err != nil {
		return nil, fmt.Errorf("%w: footer: %w", ErrDamaged, err)
	}
	if v := binary.BigEndian.Uint32(b[len(body)+8:]); v != f.version() { // no checksum covers it
		return nil, fmt.Errorf("%w: its chunks are not of version %d", ErrDamaged, v)
	}
	if f.Shard != shard || f.ID != ref.ID {
		return nil, fmt.Errorf("%w: it is a copy of %s", ErrDamaged, f.Name(f.Shard))
	}
	return f, nil
}

// readChunks reads the chunk index and computes the positions of the chunks and the producer section, which are contiguous. It also
// sets f.End. Invalid input makes r fail.
func (f *Footer) readChunks(r *fields.Reader) {
	f.Chunks = make([]chunkformat.Chunk, r.Count(5 /* elementBytes */))
	f.End = f.Base
	var position int64
	for i := range f.Chunks {
		c := chunkformat.Chunk{Base: f.End, Position: position}
		c.End = c.Base + r.Varint()
		c.Size = r.Varint()
		c.Bytes = r.Varint()
		c.MaxTimestamp = r.Varint()
		c.Method = chunkformat.Method(r.Byte())

		badSize := c.Size < 1 || c.Size > c.Bytes || c.Bytes > math.MaxInt32 || (c.Method == chunkformat.Plain && c.Size != c.Bytes)
		if c.Base < 0 || c.End <= c.Base || c.Method > chunkformat.Streams || badSize {
			r.Fail(fmt.Errorf("chunk %d: %w", i, model.ErrMalformed))
		}

		f.Chunks[i] = c
		f.End = c.End
		position += c.Size
	}

	f.Producers.Position = position
	f.Producers.Size = r.Varint()
	f.Producers.CRC = uint32(r.Varint())
	if len(f.Chunks) == 0 || f.Producers.Size < 0 || f.Producers.Size != f.Size-f.FooterSize-position {
		r.Fail(fmt.Errorf("its parts do not add up to %d bytes", f.Size))
	}
}

// readManifest reads the entries of earlier objects and adds the object's own. They must be adjacent, with the runs first. A run is one
// entry that stands for many objects.
func (f *Footer) readManifest(r *fields.Reader) {
	f.Manifest = make(Manifest, r.Count(13 /* elementBytes */)+1)
	for i := range f.Manifest {
		e := &f.Manifest[i]
		if i == len(f.Manifest)-1 {
			*e = f.ownEntry()
		} else {
			*e = readEntry(r)
		}

		follows := true
		if i > 0 {
			previous := &f.Manifest[i-1]
			follows = e.From == previous.End && (!e.Run || previous.Run)
		}
		if !follows || e.End <= e.From || e.FooterSize < TrailerSize || e.FooterSize > min(e.Size, math.MaxInt32) {
			r.Fail(fmt.Errorf("entry %d of the manifest: %w", i, model.ErrMalformed))
		}
	}
}
