package model

import (
	"encoding/binary"
	"fmt"

	"millrace/perf"
)

// RecordOverhead is the size of a record's fixed fields in bytes: the offset and four lengths.
const RecordOverhead = 24

// recordPrefix is the size of a record's offset and total_len, which total_len does not count. The byte positions in this file
// follow from the layout of a record:
//
//	0   offset u64
//	8   total_len u32
//	12  metadata_len u32
//	16  metadata: nothing, or a byte of flags and the fields that it announces
//	    protocol_data_len u32, protocol_data
//	    data_len u32, data: the value
const recordPrefix = 12

// Flags in the first byte of a record's metadata. Each one except MetaNullValue announces a field; the fields follow in this
// order.
const (
	MetaTimestamp = 1 << 0 // zigzag varint
	MetaKey       = 1 << 1 // uvarint length, bytes
	MetaNullValue = 1 << 2
	MetaHeaders   = 1 << 3 // raw, see Headers
	MetaExpiry    = 1 << 4 // i64
	metaKnown     = MetaTimestamp | MetaKey | MetaNullValue | MetaHeaders | MetaExpiry
)

// Record is one record. Slices share the bytes they were parsed from.
type Record struct {
	Offset         int64
	TimestampDelta int64  // milliseconds relative to the append's base timestamp
	Key            []byte // nil means null, which differs from empty
	Value          []byte // nil means null, which differs from empty
	// Headers are the raw headers, nil for none: a zigzag varint count, then for each a zigzag varint
	// length and the name, a zigzag varint length (-1: null) and the value. See HeaderReader.
	Headers []byte
	Expiry  int64 // milliseconds since the epoch, or 0 if the record never expires
	// ProtocolData is protocol-specific data, or nil. Its first byte identifies the protocol; readers must skip unknown ones.
	ProtocolData []byte
}

// layout returns the flags and the length of r's metadata. The length is 0 if all fields have their default values.
func (r *Record) layout() (flags byte, length int) {
	if r.TimestampDelta != 0 {
		flags |= MetaTimestamp
		length = uvarintLen(zigzag(r.TimestampDelta))
	}
	if r.Key != nil {
		flags |= MetaKey
		length += uvarintLen(uint64(len(r.Key))) + len(r.Key)
	}
	if r.Value == nil {
		flags |= MetaNullValue
	}
	if len(r.Headers) > 0 {
		flags |= MetaHeaders
		length += len(r.Headers)
	}
	if r.Expiry != 0 {
		flags |= MetaExpiry
		length += 8
	}
	if flags != 0 {
		length++
	}
	return flags, length
}

// put encodes r into d, whose length must be the record's size. flags and metadata are the results of layout.
func (r *Record) put(d []byte, flags byte, metadata int) {
	be := binary.BigEndian
	be.PutUint64(d, uint64(r.Offset))
	be.PutUint32(d[8:], uint32(len(d)-recordPrefix))
	be.PutUint32(d[12:], uint32(metadata))

	i := 16
	if flags != 0 {
		d[i] = flags
		i++
		if flags&MetaTimestamp != 0 {
			i += putUvarint(d[i:], zigzag(r.TimestampDelta))
		}
		if flags&MetaKey != 0 {
			i += putUvarint(d[i:], uint64(len(r.Key)))
			i += copy(d[i:], r.Key)
		}
		if flags&MetaHeaders != 0 {
			i += copy(d[i:], r.Headers)
		}
		if flags&MetaExpiry != 0 {
			be.PutUint64(d[i:], uint64(r.Expiry))
			i += 8
		}
	}

	be.PutUint32(d[i:], uint32(len(r.ProtocolData)))
	i += 4
	i += copy(d[i:], r.ProtocolData)
	be.PutUint32(d[i:], uint32(len(r.Value)))
	perf.Copy(d[i+4:], r.Value)
}

// ParseRecord reads the record at the start of b into r and returns its size. It does not validate the raw headers, which were
// checked before they were stored; ScanAppend does. Errors: ErrShort, ErrMalformed, and ErrFlags for metadata flags of a newer
// version.
func ParseRecord(b []byte, r *Record) (n int, err error) {
	be := binary.BigEndian
	if len(b) < RecordOverhead {
		return 0, ErrShort
	}

	total := uint64(be.Uint32(b[8:]))
	metadata := uint64(be.Uint32(b[12:]))
	if total > uint64(len(b)-recordPrefix) {
		return 0, ErrShort
	}
	if metadata+(RecordOverhead-recordPrefix) > total {
		return 0, malformedRecord(b)
	}

	d := b[recordPrefix : recordPrefix+total : recordPrefix+total]
	rest := d[4+metadata:]
	protocol := uint64(be.Uint32(rest))
	if protocol+8 > uint64(len(rest)) {
		return 0, malformedRecord(b)
	}
	r.ProtocolData = nil
	if protocol != 0 {
		r.ProtocolData = rest[4 : 4+protocol : 4+protocol]
	}

	value := rest[4+protocol:]
	if uint64(be.Uint32(value)) != uint64(len(value)-4) {
		return 0, malformedRecord(b)
	}
	r.Offset = int64(be.Uint64(b))
	r.Value = value[4:]

	if metadata == 0 {
		r.clearMetadata()
		return int(recordPrefix + total), nil
	}
	if err := r.parseMetadata(d[4 : 4+metadata : 4+metadata]); err != nil {
		return 0, err
	}
	return int(recordPrefix + total), nil
}

// ParseValue is a fast path of ParseRecord for a record that AddValue wrote with a timestamp delta of at most two bytes. It
// returns n == 0 for any other record and for corrupt input; the caller then falls back to ParseRecord.
func ParseValue(b []byte) (offset, timestampDelta int64, value []byte, n int) {
	be := binary.BigEndian
	if len(b) < RecordOverhead {
		return 0, 0, nil, 0
	}

	lengths := be.Uint64(b[8:]) // total_len and metadata_len in one load
	metadata := int(uint32(lengths))
	if metadata != 0 {
		// The metadata must be the flags byte followed by a varint of one or two bytes.
		if (metadata != 2 && metadata != 3) || len(b) < RecordOverhead+metadata || b[16] != MetaTimestamp || b[15+metadata] >= 0x80 {
			return 0, 0, nil, 0
		}
		u := uint64(b[17])
		if metadata == 3 {
			if u < 0x80 {
				return 0, 0, nil, 0
			}
			u = u&0x7f | uint64(b[18])<<7
		}
		timestampDelta = unzigzag(u)
	}

	at := metadata + RecordOverhead // the position of the value
	size := be.Uint64(b[at-8:])     // the upper half is the length of the protocol data, which must be 0
	n = int(recordPrefix + lengths>>32)
	if size > uint64(len(b)-at) || at+int(size) != n {
		return 0, 0, nil, 0
	}
	return int64(be.Uint64(b)), timestampDelta, b[at:n:n], n
}

// ParseKeyed is like ParseValue for a record that also has a key of under 64 bytes, and no headers.
func ParseKeyed(b []byte) (offset, timestampDelta int64, key, value []byte, n int) {
	be := binary.BigEndian
	if len(b) < RecordOverhead+4 {
		return 0, 0, nil, nil, 0
	}

	lengths := be.Uint64(b[8:]) // total_len and metadata_len in one load
	at := 17                    // the position of the key's length, which follows the flags and the timestamp
	switch flags := b[16]; {
	case flags == MetaKey:
	case flags == MetaKey|MetaTimestamp && b[17] < 0x80:
		timestampDelta = unzigzag(uint64(b[17]))
		at = 18
	case flags == MetaKey|MetaTimestamp && b[18] < 0x80:
		timestampDelta = unzigzag(uint64(b[17]&0x7f) | uint64(b[18])<<7)
		at = 19
	default:
		return 0, 0, nil, nil, 0
	}

	// The key must end where the metadata ends.
	end := at + 1 + int(b[at])
	if b[at] >= 64 || uint32(end-16) != uint32(lengths) || end+8 > len(b) {
		return 0, 0, nil, nil, 0
	}

	size := be.Uint64(b[end:]) // the upper half is the length of the protocol data, which must be 0
	n = int(recordPrefix + lengths>>32)
	if size > uint64(len(b)-end-8) || end+8+int(size) != n {
		return 0, 0, nil, nil, 0
	}
	return int64(be.Uint64(b)), timestampDelta, b[at+1 : end : end], b[end+8 : n : n], n
}

func (r *Record) clearMetadata() {
	r.TimestampDelta = 0
	r.Expiry = 0
	r.Key = nil
	r.Headers = nil
}

// parseMetadata reads m, which is not empty. r.Value is already set.
func (r *Record) parseMetadata(m []byte) error {
	r.clearMetadata()
	flags := m[0]
	m = m[1:]
	if flags&^metaKnown != 0 {
		return fmt.Errorf("record at offset %d: %w %02x, written by a newer version", r.Offset, ErrFlags, flags)
	}

	if flags&MetaTimestamp != 0 {
		v, n := uvarint(m)
		if n == 0 {
			return r.malformed("timestamp")
		}
		r.TimestampDelta = unzigzag(v)
		m = m[n:]
	}
	if flags&MetaKey != 0 {
		v, n := uvarint(m)
		if n == 0 || v > uint64(len(m)-n) {
			return r.malformed("key")
		}
		end := n + int(v)
		r.Key = m[n:end:end]
		m = m[end:]
	}
	if flags&MetaNullValue != 0 {
		if len(r.Value) != 0 {
			return r.malformed("null value")
		}
		r.Value = nil
	}

	// The headers have no length of their own: they are what remains once the expiry is cut off the end.
	if flags&MetaExpiry != 0 {
		if len(m) < 8 {
			return r.malformed("expiry")
		}
		r.Expiry = int64(binary.BigEndian.Uint64(m[len(m)-8:]))
		m = m[:len(m)-8]
	}
	if flags&MetaHeaders != 0 {
		if len(m) == 0 {
			return r.malformed("headers")
		}
		r.Headers = m[:len(m):len(m)]
		m = nil
	}

	if len(m) != 0 {
		return r.malformed("metadata length")
	}
	return nil
}

func (r *Record) malformed(what string) error {
	return fmt.Errorf("record at offset %d: %w: %s", r.Offset, ErrMalformed, what)
}

func malformedRecord(b []byte) error {
	return fmt.Errorf("record at offset %d: %w: lengths", binary.BigEndian.Uint64(b), ErrMalformed)
}
