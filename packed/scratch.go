package packed

import (
	"io"

	"millrace/perf"
)

// scratchStepMin is the smallest initial buffer for decompression. scratchGuessMax limits the initial size that is estimated
// from a codec's earlier batches.
const (
	scratchStepMin  = 64 << 10
	scratchGuessMax = 4 << 20
	// scratchLeapBytes is an intermediate buffer size, used if the limit is far above it.
	scratchLeapBytes = 64 << 20
	copyBytes        = 256 << 10
)

// Memory says where an Unpacker gets its buffer. All fields are optional.
type Memory struct {
	Pool *perf.Pool
	// Charge is called before memory is allocated, and may refuse it. It is called with a negative number when memory is
	// released.
	Charge func(bytes int64) bool
	// Yields lets other threads run during decompression.
	Yields bool
}

// scratch is the buffer that a stream is decompressed into. It grows in steps and holds at most max bytes of data.
type scratch struct {
	Memory
	buffer  *perf.Buffer
	charged int64
	max     int64
	yielder perf.Yielder
}

// begin empties the buffer for a stream that is expected to hold guess bytes.
func (s *scratch) begin(guess int, bytesMax int64) error {
	if s.buffer != nil {
		s.buffer.B = s.buffer.B[:0]
	}
	s.max = bytesMax
	return s.grow(int(min(int64(max(min(guess, scratchGuessMax), scratchStepMin)), bytesMax)))
}

// data returns what was decompressed so far.
func (s *scratch) data() []byte {
	if s.buffer == nil {
		return nil
	}
	return s.buffer.B
}

// extend adds to the data the first n bytes that the caller has written into room.
func (s *scratch) extend(n int) {
	s.buffer.B = s.buffer.B[:len(s.buffer.B)+n]
	if s.Yields {
		s.yielder.GiveWay()
	}
}

// room returns n bytes of free space after the data, or fewer if the limit does not allow that many.
func (s *scratch) room(n int) ([]byte, error) {
	used := len(s.data())
	n = int(min(int64(n), s.max-int64(used)))
	if err := s.stretch(used + n); err != nil {
		return nil, err
	}
	return s.buffer.B[used : used+n : used+n], nil
}

// spare returns all free space in the buffer, after doubling the buffer if it is full.
func (s *scratch) spare() ([]byte, error) {
	used, size := len(s.data()), 0
	if s.buffer != nil {
		size = cap(s.buffer.B)
	}
	if used == size {
		size = max(2*size, scratchStepMin)
	}
	return s.room(size - used)
}

// stretch grows the buffer to size or, above scratchGuessMax, straight to the limit. Intermediate steps would each leave a
// large buffer behind, and a batch this large usually turns out to exceed the limit anyway.
func (s *scratch) stretch(size int) error {
	if s.buffer != nil && cap(s.buffer.B) >= size {
		return nil
	}
	leap := s.max
	if size <= scratchLeapBytes && leap > 2*scratchLeapBytes {
		leap = scratchLeapBytes
	}
	if size > scratchGuessMax && leap > int64(size) && s.grow(int(leap)) == nil {
		return nil
	}
	return s.grow(int(min(int64(size), s.max)))
}

// grow enlarges the buffer to at least size bytes, keeping the data.
func (s *scratch) grow(size int) error {
	if s.buffer != nil && cap(s.buffer.B) >= size {
		return nil
	}
	// The pool's size classes are powers of two, so round up to charge what is actually allocated.
	taken := int64(512)
	for taken < int64(size) {
		taken *= 2
	}
	if s.Charge != nil && !s.Charge(taken) {
		return ErrMemory
	}
	var bigger *perf.Buffer
	if s.Pool != nil {
		bigger = s.Pool.Get(size)
	} else {
		bigger = &perf.Buffer{B: make([]byte, 0, taken)}
	}
	for rest := s.data(); len(rest) > 0; { // in steps, since a copy cannot be preempted and would delay a GC pause
		n := min(len(rest), copyBytes)
		bigger.B = append(bigger.B, rest[:n]...)
		rest = rest[n:]
	}
	s.Release()
	s.buffer, s.charged = bigger, taken
	return nil
}

// Release frees the buffer.
func (s *scratch) Release() {
	if s.buffer == nil {
		return
	}
	s.buffer.Release()
	s.buffer = nil
	if s.Charge != nil {
		s.Charge(-s.charged)
	}
	s.charged = 0
}

// readAll reads r to its end.
func (s *scratch) readAll(r io.Reader) error {
	var probe [1]byte
	for {
		room, err := s.spare()
		if err != nil {
			return err
		}
		full := len(room) == 0 // at the limit, only EOF may follow
		if full {
			room = probe[:]
		}
		n, err := r.Read(room)
		if full && n > 0 {
			return ErrTooLarge
		}
		s.extend(n)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
