package meta

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"millrace/perf"
)

// stateVersion is the format version of the machines' state. The state consists of the version and then, for each machine, its
// number, the length of its state (u64) and the state.
const (
	stateVersion       = 1
	machineHeaderBytes = 1 + 8
)

// frozen is the state of the machines at one entry, in the order of their numbers. Any goroutine may encode it.
type frozen []frozenMachine

type frozenMachine struct {
	number uint8
	view   io.WriterTo
}

func freeze(machines map[uint8]Machine) (f frozen) {
	for _, number := range slices.Sorted(maps.Keys(machines)) {
		f = append(f, frozenMachine{number: number, view: machines[number].View()})
	}
	return f
}

// freeze returns the state of the machines and, in a cluster, of the roster.
func (l *loop) freeze() frozen {
	if len(l.roster.Members) > 0 {
		return freeze(l.node.machines)
	}
	return freeze(l.node.options.Machines)
}

// encoding writes a state from position 0 on. It gives up when ctx ends.
type encoding func(ctx context.Context, to io.WriterAt) (digest, error)

// digest is the length and the checksum of an encoding.
type digest struct {
	bytes int64
	crc   uint32
}

func digestOf(b []byte) digest { return digest{bytes: int64(len(b)), crc: perf.CRC32C(b)} }

// followedBy returns the digest of the concatenation.
func (d digest) followedBy(next digest) digest {
	return digest{bytes: d.bytes + next.bytes, crc: perf.JoinCRC32C(d.crc, next.crc, uint32(next.bytes))}
}

// encode writes the state, and has the type encoding. It makes one pass, so it leaves room for each machine's header and fills
// that in once the length is known.
func (f frozen) encode(ctx context.Context, to io.WriterAt) (digest, error) {
	all := &cursor{ctx: ctx, to: to}
	if _, err := all.Write([]byte{stateVersion}); err != nil {
		return digest{}, err
	}

	for _, m := range f {
		body := &cursor{ctx: ctx, to: io.NewOffsetWriter(to, all.bytes+machineHeaderBytes)}
		if _, err := m.view.WriteTo(body); err != nil {
			return digest{}, fmt.Errorf("encode machine %d: %w", m.number, err)
		}
		if _, err := all.Write(m.header(body.bytes)); err != nil {
			return digest{}, err
		}
		all.digest = all.followedBy(body.digest)
	}
	return all.digest, nil
}

func (m frozenMachine) header(length int64) []byte {
	return appendWords([]byte{m.number}, uint64(length))
}

// stream writes the state to a writer that cannot seek, after what head returns for its size. That takes two passes.
func (f frozen) stream(to io.Writer, head func(stateBytes int64) []byte) (written int64, err error) {
	lengths := make([]int64, len(f))
	total := int64(1) // The version.
	for i, m := range f {
		lengths[i], err = m.view.WriteTo(&cursor{ctx: context.Background(), to: nowhere{}})
		if err != nil {
			return 0, err
		}
		total += machineHeaderBytes + lengths[i]
	}

	pending := append(head(total), stateVersion) // It is written together with the first header.
	for i, m := range f {
		n, err := to.Write(append(pending, m.header(lengths[i])...))
		written += int64(n)
		pending = nil
		if err != nil {
			return written, err
		}

		body, err := m.view.WriteTo(&cursor{ctx: context.Background(), to: inOrder{to}})
		written += body
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// copyOf returns an encoding of what r holds. It can be used once.
func copyOf(r io.Reader) encoding {
	return func(ctx context.Context, to io.WriterAt) (digest, error) {
		c := &cursor{ctx: ctx, to: to}
		_, err := io.Copy(c, r)
		return c.digest, err
	}
}

// cursorPieceBytes bounds what a cursor writes before it gives way to other goroutines.
const cursorPieceBytes = 128 << 10

// cursor writes in sequence, and keeps the digest of what it has written.
type cursor struct {
	ctx context.Context
	to  io.WriterAt
	digest
	yielder perf.Yielder
}

// Write implements io.Writer.
func (c *cursor) Write(b []byte) (written int, err error) {
	for piece := range slices.Chunk(b, cursorPieceBytes) {
		if c.ctx.Err() != nil {
			return written, context.Cause(c.ctx)
		}

		sum := perf.UpdateCRC32C(c.crc, piece) // A Pebble file may overwrite what it is given.
		if _, err := c.to.WriteAt(piece, c.bytes); err != nil {
			return written, err
		}
		written += len(piece)
		c.bytes += int64(len(piece))
		c.crc = sum

		if len(piece) >= cursorPieceBytes/4 {
			c.yielder.GiveWay()
		}
	}
	return written, nil
}

// inOrder lets a cursor write to a stream.
type inOrder struct{ io.Writer }

// WriteAt implements io.WriterAt.
func (w inOrder) WriteAt(b []byte, _ int64) (int, error) { return w.Write(b) }

// nowhere takes an encoding of which only the digest is wanted.
type nowhere struct{}

// WriteAt implements io.WriterAt.
func (nowhere) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }

var errBufferFull = errors.New("the state is too large for the buffer")

// buffer takes an encoding in memory.
type buffer struct {
	b        []byte
	bytesMax int64 // 0 means no limit.
}

// WriteAt implements io.WriterAt.
func (w *buffer) WriteAt(b []byte, at int64) (int, error) {
	end := at + int64(len(b))
	if w.bytesMax > 0 && end > w.bytesMax {
		return 0, errBufferFull
	}
	if more := int(end) - len(w.b); more > 0 {
		w.b = slices.Grow(w.b, more)[:end]
	}
	return copy(w.b[at:], b), nil
}

// encodeState returns the state of machines that nothing else uses.
func encodeState(machines map[uint8]Machine) ([]byte, error) {
	var w buffer
	_, err := freeze(machines).encode(context.Background(), &w)
	return w.b, err
}

// loadState decodes each machine's state, on any goroutine; install then gives it to the machines. A machine that was added after
// the state was written keeps its empty state.
func loadState(src []byte, machines map[uint8]Machine) (install func(), err error) {
	if len(src) == 0 || src[0] != stateVersion {
		return nil, fmt.Errorf("snapshot begins with %x, not with version %d: it is damaged or was written by a newer program",
			src[:min(1, len(src))], stateVersion)
	}

	var installs []func()
	src = src[1:]
	for len(src) > 0 {
		if len(src) < machineHeaderBytes || binary.BigEndian.Uint64(src[1:]) > uint64(len(src)-machineHeaderBytes) {
			return nil, fmt.Errorf("snapshot is damaged: it ends within the state of machine %d", src[0])
		}
		number := src[0]
		end := machineHeaderBytes + binary.BigEndian.Uint64(src[1:])
		m := machines[number]
		if m == nil {
			return nil, fmt.Errorf("snapshot holds the state of machine %d, which this program does not have", number)
		}

		install, err := m.Load(src[machineHeaderBytes:end])
		if err != nil {
			return nil, fmt.Errorf("restore machine %d: %w", number, err)
		}
		installs = append(installs, install)
		src = src[end:]
	}

	return func() {
		for _, install := range installs {
			install()
		}
	}, nil
}

// restoreState replaces the state of the machines.
func restoreState(src []byte, machines map[uint8]Machine) error {
	install, err := loadState(src, machines)
	if err == nil {
		install()
	}
	return err
}
