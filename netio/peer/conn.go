package peer

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"sync"
	"time"
)

// Invariants of a link:
//
//   - Frames are written whole and in order: sending is held for all of a frame, and the bytes that TrySend has left unsent
//     precede the next one.
//   - An error within a frame closes the link, in either direction, because the stream has no other mark of a frame's start.
//   - The size that an uncompressed frame announces is not trusted. Memory beyond growBytes is allocated only as bytes arrive.
//   - Until the handshake has succeeded, no frame is larger than introductionBytesMax.
//
// A frame is a 4-byte prefix with its size, and then its bytes. Once AcceptCompressed has set decodedBytesMax, a prefix from
// compressedMark up announces a compressed frame, and the rest of it is the decoded size (compression.go).

// FrameBytesMax is the largest frame of every service but Discovery. Settings allow appends of 2 GiB, and an append
// travels in one frame.
const FrameBytesMax = min(math.MaxUint32, math.MaxInt)

const (
	discoveryFrameBytesMax = 4 << 20
	// growBytes is the most that Receive allocates based on a length prefix alone. Beyond that, the buffer doubles as bytes
	// arrive.
	growBytes = 8 << 20
	// readAheadBytes lets one read fetch a small frame together with its prefix. The bulk of a larger frame bypasses this
	// buffer.
	readAheadBytes = 4 << 10
	prefixBytes    = 4
)

// Conn is a link between two nodes. Only one goroutine at a time may call Receive; all other methods are safe for concurrent
// use.
type Conn struct {
	host string // The remote address without its port, if the connection was accepted.

	network       *Network
	socket        net.Conn
	reader        *bufio.Reader
	source        timeoutReader // below reader and TLS
	remote        Identity
	self          bool
	frameBytesMax int64

	sending     sync.Mutex // held while a frame is written, so that frames do not interleave
	prefix      [prefixBytes]byte
	queued      [][]byte
	vector      net.Buffers        // a field because WriteTo would move a local variable to the heap
	files       *fileSender        // made on first use
	nonblocking *nonblockingWriter // made on first use
	unsent      []byte             // bytes that TrySend could not write; they precede the next frame

	encrypter  *encrypter  // nil on a plain link
	compressor *compressor // made on first use

	// These belong to the caller of Receive.
	decompressor    *decompressor // made on first use
	decodedBytesMax int64         // of a compressed frame; 0 while none is accepted
	wireBytes       int           // of the last frame
}

func newConn(n *Network, socket net.Conn) *Conn {
	c := &Conn{network: n, socket: socket, source: timeoutReader{socket: socket}, frameBytesMax: introductionBytesMax}
	c.reader = bufio.NewReaderSize(&c.source, readAheadBytes)
	return c
}

// establish replaces the handshake's frame size limit with that of the service, removes its deadline, and turns keepalive on.
// Discovery keeps a low limit, since it is also open to nodes of other clusters.
func (c *Conn) establish(service Service) error {
	c.frameBytesMax = FrameBytesMax
	if service == Discovery {
		c.frameBytesMax = discoveryFrameBytesMax
	}

	enableKeepAlive(c.socket)
	return c.socket.SetDeadline(time.Time{})
}

// Remote returns the identity that the other side had at the handshake.
func (c *Conn) Remote() Identity { return c.remote }

// Self reports whether both ends belong to the same Network.
func (c *Conn) Self() bool { return c.self }

// Encrypted reports whether the link uses TLS.
func (c *Conn) Encrypted() bool { return c.encrypter != nil }

// RemoteAddr returns the address of the other end.
func (c *Conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// LocalAddr returns the address of this end.
func (c *Conn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// SetReadDeadline sets the deadline for current and future calls of Receive. The zero time means no deadline.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.socket.SetReadDeadline(t) }

// SetSilenceTimeout makes Receive fail once no byte has arrived for d, however long a frame takes in total. It replaces any
// deadline, and must not be called concurrently with Receive.
func (c *Conn) SetSilenceTimeout(d time.Duration) { c.source.silence = d }

// OnBytes makes Receive call f whenever bytes arrive, even within a frame. It must not be called concurrently with Receive, and
// f must not block.
func (c *Conn) OnBytes(f func()) { c.source.onBytes = f }

// Close closes the link and interrupts blocked calls. It may be called more than once.
func (c *Conn) Close() error {
	c.network.untrack(c)
	return c.socket.Close()
}

// Send writes the parts as one frame with writev, and blocks until the kernel has accepted it. It does not allocate or retain
// the parts. Any error but ErrFrameSize closes the link, because part of a frame may have been sent.
func (c *Conn) Send(parts ...[]byte) error {
	var size int64
	for _, part := range parts {
		size += int64(len(part))
	}

	c.sending.Lock()
	defer c.sending.Unlock()
	if err := c.beginLocked(size); err != nil {
		return err
	}

	c.queued = append(c.queued, parts...)
	return c.closeOnError(c.flushLocked())
}

// TrySend is a non-blocking Send for a small frame. It must not be called concurrently with other sends. If it returns false,
// the frame is buffered, and the next Send either finishes writing it or reports the error.
func (c *Conn) TrySend(frame []byte) bool {
	c.sending.Lock()
	defer c.sending.Unlock()

	start := len(c.unsent)
	c.unsent = binary.BigEndian.AppendUint32(c.unsent, uint32(len(frame)))
	c.unsent = append(c.unsent, frame...)
	if c.encrypter != nil {
		// seal replaces the plaintext by its TLS records, so unsent always holds bytes that are ready for the socket.
		var ok bool
		c.unsent, ok = c.encrypter.seal(c.unsent[:start], c.unsent[start:])
		if !ok {
			return false
		}
	}

	if c.nonblocking == nil {
		c.nonblocking = newNonblockingWriter(c.socket)
	}
	written := c.nonblocking.write(c.unsent)
	c.unsent = slices.Delete(c.unsent, 0, written)
	return len(c.unsent) == 0
}

// SendParts is like Send for frames that include file ranges, which are sent with sendfile on an unencrypted link. The files
// may be closed once it returns, but the kernel reads their pages later: if a range is overwritten or truncated in the
// meantime, the receiver may get different bytes.
func (c *Conn) SendParts(parts []Part) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	err := c.beginLocked(Size(parts))
	if err != nil {
		return err
	}

	if c.encrypter != nil {
		c.encrypter.add(Part{Bytes: c.prefix[:]})
		for _, part := range parts {
			c.encrypter.add(part)
		}
		return c.closeOnError(c.encrypter.flush())
	}

	// A frame with a file range takes several system calls, and the cork keeps them from each sending a
	// short packet.
	if slices.ContainsFunc(parts, func(part Part) bool { return part.Length > 0 }) {
		if c.files == nil {
			c.files, err = newFileSender(c.socket)
			if err != nil {
				return c.closeOnError(err)
			}
		}
		c.files.cork()
		defer c.files.uncork()
	}

	for _, part := range parts {
		if part.Length <= 0 {
			c.queued = append(c.queued, part.Bytes)
			continue
		}

		// The queued bytes precede the file range in the frame, and sendfile cannot take them along.
		if err := c.flushLocked(); err != nil {
			return c.closeOnError(err)
		}
		if err := c.files.send(part); err != nil {
			return c.closeOnError(err)
		}
	}
	return c.closeOnError(c.flushLocked())
}

// beginLocked writes what TrySend has left unsent, and queues the prefix of a frame of size bytes. It returns ErrFrameSize, and
// leaves the link open, if that is too large. The unsent bytes are already encrypted if the link is, so they go straight to the
// socket.
func (c *Conn) beginLocked(size int64) error {
	if len(c.unsent) > 0 {
		_, err := c.socket.Write(c.unsent)
		c.unsent = nil
		if err != nil {
			return c.closeOnError(err)
		}
	}

	binary.BigEndian.PutUint32(c.prefix[:], uint32(size))
	c.queued = append(c.queued[:0], c.prefix[:])
	return c.checkSize(size)
}

// flushLocked writes the queued parts, and blocks until the kernel has accepted them.
func (c *Conn) flushLocked() (err error) {
	if c.encrypter != nil {
		for _, b := range c.queued {
			c.encrypter.add(Part{Bytes: b})
		}
		err = c.encrypter.flush()
	} else {
		c.vector = c.queued
		_, err = c.vector.WriteTo(c.socket)
	}

	// The parts belong to the caller, so no reference to them may remain.
	clear(c.queued)
	c.queued = c.queued[:0]
	return err
}

// Await waits for the next frame to begin, and returns the decoded size that it announces. It counts as a call of Receive, and
// takes nothing. A follower uses it to find room for a frame before it receives it.
func (c *Conn) Await() (size int64, err error) {
	size, _, err = c.peekPrefix()
	return size, err
}

// peekPrefix waits for the next frame's prefix and decodes it, but leaves it in the reader.
func (c *Conn) peekPrefix() (size int64, compressed bool, err error) {
	prefix, err := c.reader.Peek(prefixBytes)
	if err != nil {
		return 0, false, err
	}

	size = int64(binary.BigEndian.Uint32(prefix))
	if c.decodedBytesMax > 0 && size >= compressedMark {
		return size - compressedMark, true, nil
	}
	return size, false, nil
}

// Receive returns the next frame, in buf if its capacity suffices. It returns io.EOF if the other side closed between
// frames. A deadline that passes between frames leaves the link usable; an error within a frame closes it.
func (c *Conn) Receive(buf []byte) ([]byte, error) {
	size, compressed, err := c.peekPrefix()
	if err != nil {
		return buf[:0], err
	}
	_, _ = c.reader.Discard(prefixBytes) // This cannot fail, since Peek has buffered the bytes.

	if compressed {
		buf, err = c.decompress(buf, size)
	} else {
		buf, err = c.read(buf[:0], size)
	}
	if err != nil {
		c.reader.Reset(c.socket) // The buffered bytes no longer start at a frame boundary.
		return buf[:0], c.closeOnError(err)
	}
	return buf, nil
}

// read fills an empty buffer with an uncompressed frame whose prefix has been read. The size is not trusted, so the buffer grows
// by at most growBytes, or by as much as has arrived, at a time.
func (c *Conn) read(buf []byte, size int64) ([]byte, error) {
	err := c.checkSize(size)
	for have := 0; err == nil && have < int(size); have = len(buf) {
		more := min(int(size)-have, max(have, growBytes))
		if have == 0 && cap(buf) > 0 && more > cap(buf) { // Grow would copy the previous frame.
			buf = make([]byte, 0, min(more+more/4, growBytes))
		}
		buf = slices.Grow(buf, more)

		buf = buf[:min(int(size), cap(buf))]
		_, err = io.ReadFull(c.reader, buf[have:])
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
	}

	c.wireBytes = len(buf)
	return buf, err
}

func (c *Conn) checkSize(size int64) error {
	if size > c.frameBytesMax {
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrFrameSize, size, c.frameBytesMax)
	}
	return nil
}

// closeOnError closes the link if err is not nil, and returns err.
func (c *Conn) closeOnError(err error) error {
	if err != nil {
		c.Close()
	}
	return err
}
