package netio

import "millrace/perf"

const (
	bodyBytesMin    = 512      // initial room for a frame that arrives in pieces
	bodyBytesSmall  = 32 << 10 // below this, the room grows fourfold
	bodyBytesMiddle = 1 << 20  // the next step once bodyBytesSmall has arrived
	bodyBytesStep   = 16 << 20 // from then on room grows by at most this much
)

// assembler splits a byte stream into frames. It does not know where the bytes come from, so it works the same for plain
// sockets and TLS. A frame that lies entirely within one input chunk is returned in place. Any other is gathered in a pooled
// buffer that grows with the bytes received, not with the announced length, so a peer that sends only a length costs no memory.
type assembler struct {
	framing Framing

	body        *perf.Buffer // the part of the frame received so far; nil until bytes must be kept
	room        int          // bytes of body that may be filled; at most size
	size        int          // announced length, valid while sized
	sized       bool         // the head is complete
	growsSlowly bool         // from bodyBytesSmall to bodyBytesMiddle the room doubles; see Options.ShedSlowFrames
	head        [HeadBytesMax]byte
	// headLength is the number of bytes in head. It is reset after each frame.
	headLength uint8
	last       int32 // size of the previous frame, if that was gathered
	stallMark  int32 // what the frame had received when its stall timer was last restarted
}

// next consumes chunk up to the end of one frame. It returns the frame, or nil if chunk ended first, and the rest of chunk. If
// owned is nil, the frame aliases chunk; otherwise it lies in owned, which the caller must release. check is called once for
// each announced length; a non-zero result is returned as fault and ends the stream.
func (a *assembler) next(
	pool *perf.Pool, chunk []byte, check func(size int) Cause,
) (frame []byte, owned *perf.Buffer, rest []byte, fault Cause) {
	if !a.sized {
		chunk, fault = a.takeHead(chunk, check)
		if !a.sized {
			return nil, nil, chunk, fault
		}
	}

	if a.body == nil {
		if len(chunk) >= a.size {
			a.sized = false
			a.headLength = 0
			a.last = 0
			return chunk[:a.size:a.size], nil, chunk[a.size:], 0
		}
		if len(chunk) == 0 {
			return nil, nil, chunk, 0
		}
	}

	n := min(a.size-a.received(), len(chunk))
	a.grow(pool, a.received()+n)
	a.body.B = append(a.body.B, chunk[:n]...)
	frame, owned = a.complete()
	return frame, owned, chunk[n:], 0
}

// takeHead takes bytes of the head from chunk and returns the rest. It sets sized once the head is complete and valid. It may copy
// bytes beyond the head, since only the Framing knows where that ends; they are still part of rest. The Framing returns a head size
// of 0 to ask for more bytes, and a negative frame size for an invalid head.
func (a *assembler) takeHead(chunk []byte, check func(size int) Cause) (rest []byte, fault Cause) {
	before := int(a.headLength)
	a.headLength += uint8(copy(a.head[before:], chunk))
	headBytes, size := a.framing(a.head[:a.headLength])
	switch {
	case size < 0, headBytes == 0 && a.headLength == HeadBytesMax:
		return nil, CauseFrameInvalid
	case headBytes == 0:
		return nil, 0
	}

	fault = check(size)
	a.size = size
	a.sized = fault == 0
	return chunk[headBytes-before:], fault
}

// received returns the bytes of the current frame that are kept in body.
func (a *assembler) received() int {
	if a.body == nil {
		return 0
	}
	return len(a.body.B)
}

// gathering reports whether a partial frame is buffered, in which case its length is known.
func (a *assembler) gathering() bool { return a.body != nil }

// missing returns the bytes that the frame being gathered still lacks.
func (a *assembler) missing() int { return a.size - a.received() }

// tail returns the free room of the frame being gathered, for reading into directly. The caller then passes the number of bytes
// read to filled. tail is empty if the room is used up; see nextRoom and grow.
func (a *assembler) tail() []byte { return a.body.B[len(a.body.B):a.room] }

// filled adds n bytes that were read into tail. It returns the frame as next does, or nil while that is incomplete.
func (a *assembler) filled(n int) (frame []byte, owned *perf.Buffer) {
	a.body.B = a.body.B[:len(a.body.B)+n]
	return a.complete()
}

// nextRoom returns the room that the frame should have next, given what has arrived. The room is charged to the server's budget of
// bytes in flight, so the steps weigh the copies that a fast sender causes against the memory that a slow one holds.
func (a *assembler) nextRoom() int {
	received := a.received()
	room := received + bodyBytesStep
	switch {
	case received < bodyBytesSmall:
		room = max(bodyBytesMin, 4*received)
	case a.growsSlowly && received < bodyBytesMiddle:
		room = 2 * received
	case received < bodyBytesMiddle:
		room = bodyBytesMiddle
	case received < bodyBytesStep:
		room = bodyBytesStep
	}
	return min(room, a.size)
}

// grow gives the frame room for at least n bytes, in the steps of nextRoom. Only the room is charged, not the capacity. Above
// perf.PooledBytesMax, Reserve maps memory whose pages cost nothing until they are written.
func (a *assembler) grow(pool *perf.Pool, n int) {
	if a.body != nil && a.room >= n {
		return
	}

	n = max(n, a.nextRoom())
	if a.body == nil || cap(a.body.B) < n {
		capacity := n
		if n > bodyBytesMiddle {
			capacity = a.size // Make this the last copy; more steps would leave a frame's worth of garbage.
		}
		a.move(pool.Reserve(capacity))
	}
	a.room = n
}

// shrink gives up the unfilled room of a frame that is being parked (slowsender.go). It copies to a smaller buffer if at least
// half is unused. A memory-mapped buffer is kept, since its untouched pages cost nothing.
func (a *assembler) shrink(pool *perf.Pool) {
	a.room = a.received()
	if capacity := cap(a.body.B); capacity <= perf.PooledBytesMax && a.room <= capacity/2 {
		a.move(pool.Get(a.room))
	}
}

func (a *assembler) move(to *perf.Buffer) {
	if a.body != nil {
		to.B = append(to.B, a.body.B...)
		a.body.Release()
	}
	a.body = to
}

// complete hands over body and begins the next frame, or returns nil if bytes are missing. It notes the frame's size in last, from
// which the reader guesses that of the next frame (conn_read.go).
func (a *assembler) complete() (frame []byte, owned *perf.Buffer) {
	if len(a.body.B) < a.size {
		return nil, nil
	}

	owned = a.body
	a.body = nil
	a.room = 0
	a.sized = false
	a.headLength = 0
	a.last = int32(a.size)
	return owned.B, owned
}

// reset drops what was gathered.
func (a *assembler) reset() {
	a.body.Release()
	*a = assembler{framing: a.framing, growsSlowly: a.growsSlowly}
}
