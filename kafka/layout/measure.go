package layout

import "millrace/kafka/wire"

// The overhead of kmsg's decoding beyond the structs themselves, as measured by TestEstimateCoversHeap. A slice or string is
// rounded up to a size class (by at most a sixth plus 16 bytes) or, above 32 KiB, to whole pages. Each struct with unknown
// tagged fields gets a map.
const (
	allocationBytes  = 16
	pagedBytes       = 32 << 10
	pageBytes        = 8 << 10
	tagMapBytes      = 352 // a map of up to tagMapSmall entries
	tagMapGrownBytes = 144 // each entry of a larger one, with the tables it outgrew
	tagMapSmall      = 8
)

// Size holds the sizes of a request in bytes.
type Size struct {
	Wire    int   // up to the end of the last field
	Decoded int64 // heap of kmsg's request structs
	Reply   int64 // heap of the response structs for what the request names
}

// Measure validates body and returns its size or a wire.Fault. kmsg decodes an accepted body without an error and within
// Size.Decoded. Trailing bytes are allowed, as in Kafka. Measure does not allocate and takes time linear in len(body).
// onElement, if not nil, gets the index of each variable-size array element, so that a long walk can yield the CPU.
func (l *Layout) Measure(version int16, body []byte, onElement func(index int)) (Size, error) {
	r := wire.NewReader(body, version >= l.flexibleFrom)
	r.LiftTagLimit()
	m := meter{version: version, onElement: onElement, Size: Size{Decoded: rounded(l.body.size), Reply: rounded(l.body.reply)}}
	m.object(&r, &l.body)
	m.Wire = len(body) - len(r.Rest())
	return m.Size, r.Err()
}

// meter adds up the size of one request.
type meter struct {
	Size
	version   int16
	onElement func(int)
}

func (m *meter) field(r *wire.Reader, f *field) {
	present := true
	switch f.kind {
	case kindFixed:
		r.Take(int(f.size))
	case kindString:
		present = m.text(r, f)
	case kindBytes:
		_, present = r.NullableBytes()
	case kindArray:
		present = m.array(r, f)
	case kindStruct:
		m.object(r, f)
	case kindOptional:
		present = m.optional(r, f)
	}
	if !present && m.version < f.nullFrom {
		r.Fail(wire.ErrNull)
	}
}

func (m *meter) text(r *wire.Reader, f *field) (present bool) {
	s, present := r.NullableString()
	if present && f.nullFrom != never {
		m.Decoded += f.size // a *string in every version
	}
	if len(s) > 0 {
		m.Decoded += rounded(int64(len(s)))
	}
	return present
}

func (m *meter) array(r *wire.Reader, f *field) (present bool) {
	n, present := r.NullableArray(1)
	if n == 0 {
		return present
	}
	m.Decoded += rounded(int64(n) * f.element.size)
	m.Reply += rounded(int64(n) * f.reply)
	if f.element.kind == kindFixed {
		r.Take(n * int(f.element.size))
		return true
	}
	for i := 0; i < n && !r.Bad(); i++ {
		if m.onElement != nil {
			m.onElement(i)
		}
		m.field(r, f.element)
	}
	return true
}

func (m *meter) optional(r *wire.Reader, f *field) (present bool) {
	marker := r.Int8()
	if marker < -1 { // null to Kafka, present to kmsg
		r.Fail(wire.ErrNull)
	}
	if marker < 0 {
		return false
	}
	m.Decoded += rounded(f.element.size)
	m.object(r, f.element)
	return true
}

func (m *meter) object(r *wire.Reader, s *field) {
	for i := range s.fields {
		if f := &s.fields[i]; f.min <= m.version && m.version <= f.max {
			m.field(r, f)
		}
	}
	var unknown int64
	for n := r.TagCount(); n > 0 && !r.Bad(); n-- {
		if !m.tag(r, s.tagged) {
			unknown++
		}
	}
	if unknown > 0 {
		m.Decoded += tagMapBytes
	}
	if unknown > tagMapSmall {
		m.Decoded += unknown * tagMapGrownBytes
	}
}

// tag reads a tagged field and tells whether it is one of known.
func (m *meter) tag(r *wire.Reader, known []field) bool {
	tag, value := r.Tag()
	for i := range known {
		if known[i].tag == tag {
			m.field(&value, &known[i])
			r.EndTag(&value)
			return true
		}
	}
	return false
}

// rounded returns an upper bound of the memory that an allocation of n bytes takes: the next size class, or whole pages.
func rounded(n int64) int64 {
	if n > pagedBytes {
		return n + pageBytes + allocationBytes
	}
	return n + n/6 + allocationBytes
}
