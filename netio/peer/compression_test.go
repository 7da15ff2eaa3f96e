package peer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// bothEnds returns the two ends of a new link.
func bothEnds(t *testing.T, secret string) (sender, receiver *Conn) {
	n := start(t, secret, Identity{})
	accepted := make(chan *Conn)
	n.Handle(Replication, func(c *Conn) {
		accepted <- c
		<-t.Context().Done()
	})
	receiver = must(n.Dial(t.Context(), n.address, Replication))
	return <-accepted, receiver
}

func logLines(size int) (text []byte) {
	for len(text) < size {
		text = fmt.Appendf(text, `{"level":"info","message":"request served","user":%d}`, rand.IntN(1000))
	}
	return text[:size]
}

func TestCompressedAndOtherFramesShareALink(t *testing.T) {
	fd, random := randomFile(t, 3*pieceBytes+5)
	text := logLines(historyBytes + 7)
	for _, secret := range []string{"", "a"} {
		sender, receiver := bothEnds(t, secret)
		receiver.AcceptCompressed(2 * len(text))
		// f sends the parts, which make want, and returns the bytes on the wire.
		f := func(want []byte, parts ...Part) int {
			t.Helper()
			sent := make(chan Compressed)
			go func() {
				compressed := must(sender.SendCompressed(parts))
				must(0, sender.Send(text[:100]))
				sent <- compressed
			}()

			announced := must(receiver.Await())
			frame := must(receiver.Receive(nil))
			wire := receiver.WireBytes()
			if int(announced) != len(want) || !bytes.Equal(frame, want) {
				t.Fatalf("a frame of %d bytes changed", len(want))
			}
			if !bytes.Equal(must(receiver.Receive(nil)), text[:100]) || receiver.WireBytes() != 100 {
				t.Fatal("the next frame changed")
			}
			if compressed := <-sent; compressed.WireBytes != wire {
				t.Errorf("%d bytes sent and %d received", compressed.WireBytes, wire)
			}
			return wire
		}

		for _, size := range []int{1, 100, pieceBytes - 1, pieceBytes, 2 * pieceBytes} {
			f(text[:size], Part{Bytes: text[:size]})
		}
		if wire := f(text, Part{Bytes: text[:9]}, Part{}, Part{Bytes: text[9:]}); wire > len(text)/5 {
			t.Errorf("%d bytes of text took %d on the wire, want a fifth at most", len(text), wire)
		}
		f(slices.Concat(text[:9], random[1:]), Part{Bytes: text[:9]}, Part{FD: fd, Position: 1, Length: int64(len(random) - 1)})

		_, fresh := randomFile(t, 1000)
		f(fresh, Part{Bytes: fresh})
		if wire := f(fresh, Part{Bytes: fresh}); wire > 100 {
			t.Errorf("a repeated frame took %d bytes on the wire, want 100 at most", wire)
		}

		_, err := sender.SendCompressed([]Part{{FD: fd, Position: int64(len(random)), Length: 1}})
		if !errors.Is(err, io.ErrUnexpectedEOF) || sender.Send() == nil {
			t.Errorf("a range beyond the file must end the link: %v", err)
		}
	}
}

func TestBadCompressedFrameEndsTheLinkWithinItsLimit(t *testing.T) {
	const limit = 1000
	stream := func(window int, content []byte) []byte {
		var out bytes.Buffer
		encoder := must(zstd.NewWriter(&out, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1)))
		must(encoder.Write(content))
		must(0, encoder.Flush())
		return out.Bytes()
	}
	f := func(what string, announced uint32, blocks []byte, want error) {
		t.Helper()
		sender, receiver := bothEnds(t, "")
		receiver.AcceptCompressed(limit)
		must(sender.socket.Write(append(binary.BigEndian.AppendUint32(nil, compressedMark|announced), blocks...)))
		if what == "cut short" {
			sender.Close()
		}
		buf, err := receiver.Receive(nil)
		if !errors.Is(err, want) || cap(buf) > 2*limit || receiver.Send() == nil {
			t.Errorf("%s: got %v and a buffer of %d bytes, want %v, at most %d bytes and a closed link", what, err, cap(buf), want, 2*limit)
		}
	}

	zeros := stream(historyBytes, make([]byte, 4*historyBytes))
	f("above the limit", 4*historyBytes, zeros, ErrFrameSize)
	f("more than announced", limit, zeros, ErrFrameSize)
	f("too long a history", 100, stream(2*historyBytes, make([]byte, 100)), zstd.ErrWindowSizeExceeded)
	f("not zstd", 100, logLines(100), zstd.ErrMagicMismatch)
	f("cut short", 100, stream(historyBytes, make([]byte, 99)), io.ErrUnexpectedEOF)
	f("empty blocks", 100, append(stream(historyBytes, []byte{1}), make([]byte, 3000)...), io.ErrUnexpectedEOF)
}

func TestCompressionKeepsWithinItsMemoryAndDoesNotAllocate(t *testing.T) {
	sender, receiver := bothEnds(t, "")
	fd, random := randomFile(t, 4*pieceBytes)
	text := logLines(3 * historyBytes)
	buf := make([]byte, 2*len(text))
	receiver.AcceptCompressed(len(buf))
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}

	before := heap()
	done := make(chan error)
	go func() {
		_, err := sender.SendCompressed([]Part{{Bytes: text}, {FD: fd, Length: int64(len(random))}})
		done <- err
	}()
	must(receiver.Receive(buf))
	must(0, <-done)

	parts := make([]Part, 2)
	position := 0
	if n := testing.AllocsPerRun(100, func() {
		position += 1000
		parts[0] = Part{Bytes: text[position:][:5000]}
		parts[1] = Part{FD: fd, Position: int64(position), Length: 1000}
		must(sender.SendCompressed(parts))
		must(receiver.Receive(buf))
	}); n != 0 {
		t.Errorf("%v allocations for a compressed frame, want 0", n)
	}

	both := heap()
	sender.compressor = nil
	one := heap()
	if both-one > CompressorBytes || one-before > DecompressorBytes {
		t.Errorf("the compressor has %d bytes and the decompressor %d, want at most %d and %d",
			both-one, one-before, CompressorBytes, DecompressorBytes)
	}
	runtime.KeepAlive([]any{text, random, buf, receiver})
}
