package netio

import (
	"encoding/binary"
	"math"

	"millrace/perf"
)

// A frame in this file is a WebSocket frame, not one of the protocol that it carries. See layer for the contract of read, write
// and end. A nonzero status stops all input, and a caller whose write returned 0 calls again with the same bytes.

// Opcodes and close codes of RFC 6455.
const (
	opContinuation = 0
	opText         = 1
	opBinary       = 2
	opClose        = 8
	opPing         = 9
	opPong         = 10
	finalFrame     = 0x80

	closeNormal        = 1000
	closeProtocolError = 1002
	closeNotBinary     = 1003

	shortPayloadMax = 125 // also the limit of control frames
)

// webSocket is a layer that carries a byte stream in binary messages, ignoring message boundaries. It unmasks in the reader's
// buffer and buffers no payload, whatever length a frame announces.
type webSocket struct {
	conn    *Conn
	below   layer
	open    bool   // the upgrade is done
	status  uint16 // status code for the close frame; 0 while input is accepted
	pending []byte // the HTTP request or a control frame's payload, as far as received

	head        [14]byte
	headLength  int
	size, taken uint64 // of the current frame's payload
	fragmented  bool   // a message is unfinished

	unsent    *perf.Buffer
	sent      int // of unsent
	uncounted int // payload bytes that are framed but that write has not reported yet
}

// read returns the payload of the bytes that have arrived, and answers the upgrade request and pings on the way. A close frame or
// a protocol error looks like the end of the stream. If it has read only headers or control frames, it asks for another turn,
// because the caller stops at a result of 0.
func (w *webSocket) read(p []byte) (int, error) {
	n, err := w.below.read(p)
	if err != nil {
		return 0, err
	}

	in := p[:n]
	s := &w.conn.socket
	if !w.open {
		in = w.upgrade(in)
	}
	wireBytes := n
	n = len(w.unframe(p[:0], in))
	w.conn.loop.input.charge(&w.conn.input, wireBytes-n) // The caller charges the payload.
	_ = w.send()                                         // the poller reports a broken socket

	if w.status != 0 {
		s.readable = false
		s.peer = s.peer.afterEOF()
	} else if n == 0 && s.readable {
		w.conn.awaitInputTurn()
	}
	return n, nil
}

// unframe appends the data of in to out, which may overlap its start. It collects a head byte by byte and unmasks the payload in
// place; the mask is the last four bytes of the head. The payload of a control frame goes to pending instead, for endFrame.
func (w *webSocket) unframe(out, in []byte) []byte {
	for len(in) > 0 && w.status == 0 {
		if w.headLength < w.headBytes() {
			w.head[w.headLength] = in[0]
			in = in[1:]
			w.headLength++
			if w.headLength == 2 {
				w.status = w.checkHead()
			}
			if w.headLength < w.headBytes() {
				continue
			}
			w.size = w.payloadBytes()
			w.taken = 0
		}

		payload := in[:min(uint64(len(in)), w.size-w.taken)]
		mask := w.head[w.headLength-4:]
		for i := range payload {
			payload[i] ^= mask[(w.taken+uint64(i))%4]
		}
		w.taken += uint64(len(payload))
		in = in[len(payload):]

		if w.opcode() < opClose {
			out = append(out, payload...)
		} else {
			w.pending = append(w.pending, payload...)
		}
		if w.taken == w.size {
			w.endFrame()
		}
	}
	return out
}

func (w *webSocket) opcode() byte { return w.head[0] &^ finalFrame } // with the reserved bits, which must be 0

// headBytes returns the size of the current frame's head with its mask. Before the second byte has arrived the result is stale,
// but still more than has arrived.
func (w *webSocket) headBytes() int {
	switch w.head[1] & 0x7f {
	case shortPayloadMax + 1:
		return 8
	case shortPayloadMax + 2:
		return 14
	}
	return 6
}

func (w *webSocket) payloadBytes() uint64 {
	switch w.headLength {
	case 8:
		return uint64(binary.BigEndian.Uint16(w.head[2:]))
	case 14:
		return binary.BigEndian.Uint64(w.head[2:])
	}
	return uint64(w.head[1] & 0x7f)
}

// checkHead returns the close code for a frame's first two bytes, 0 if they are valid. For a valid data frame it also notes
// whether the message goes on.
func (w *webSocket) checkHead() uint16 {
	final := w.head[0]&finalFrame != 0
	masked := w.head[1]&0x80 != 0
	switch op := w.opcode(); {
	// A client must mask every frame.
	case !masked:
	case op == opText:
		return closeNotBinary
	case op == opBinary && !w.fragmented, op == opContinuation && w.fragmented:
		w.fragmented = !final
		return 0
	case op >= opClose && op <= opPong && final && w.head[1]&0x7f <= shortPayloadMax:
		return 0
	}
	return closeProtocolError
}

// endFrame acts on a complete close or ping frame, and prepares for the next head.
func (w *webSocket) endFrame() {
	switch {
	case w.opcode() == opClose:
		w.status = closeNormal
	case w.opcode() == opPing && (w.unsent == nil || len(w.unsent.B) < w.uncounted+1<<10):
		// The size check limits the pongs queued for a peer that does not read.
		w.frame(opPong, w.pending)
	}
	w.headLength = 0
	w.pending = nil
}

// write sends a prefix of p as one binary message. It returns 0 until the layer below has taken all of that message.
func (w *webSocket) write(p []byte) (int, error) {
	if !w.open {
		return len(p), nil // Drop the handler's last message to a client that never completed the upgrade.
	}

	if w.uncounted == 0 {
		w.uncounted = min(len(p), math.MaxUint16-3) // with its head, a frame fills 64 KiB
		w.frame(opBinary, p[:w.uncounted])
	}
	if err := w.send(); err != nil || w.unsent != nil {
		return 0, err
	}

	n := min(w.uncounted, len(p))
	w.uncounted -= n
	return n, nil
}

// frame queues one unmasked frame, whose payload must be shorter than 64 KiB.
func (w *webSocket) frame(opcode byte, payload []byte) {
	if n := len(payload); n <= shortPayloadMax {
		w.queue([]byte{finalFrame | opcode, byte(n)}, payload)
	} else {
		w.queue([]byte{finalFrame | opcode, shortPayloadMax + 1, byte(n >> 8), byte(n)}, payload)
	}
}

func (w *webSocket) queue(head, body []byte) {
	var rest []byte
	if w.unsent != nil {
		rest = w.unsent.B[w.sent:]
	}

	b := w.conn.loop.server.options.Pool.Get(len(rest) + len(head) + len(body))
	b.B = append(b.B, rest...)
	b.B = append(b.B, head...)
	b.B = append(b.B, body...)

	w.unsent.Release()
	w.unsent = b
	w.sent = 0
}

// send writes until all is sent or the kernel has no room.
func (w *webSocket) send() error {
	for w.unsent != nil && w.conn.socket.writable {
		n, err := w.below.write(w.unsent.B[w.sent:])
		if err != nil {
			return err
		}
		w.sent += n
		if w.sent == len(w.unsent.B) {
			w.unsent.Release()
			w.unsent = nil
		}
	}
	return nil
}

// end sends a close frame, unless other output is still waiting or the connection is broken.
func (w *webSocket) end() {
	if w.open && w.unsent == nil && !w.conn.socket.peer.broken() {
		w.frame(opClose, binary.BigEndian.AppendUint16(nil, max(w.status, closeNormal)))
		_ = w.send() // the connection ends either way
	}
	w.unsent.Release()
	w.below.end()
}
