package kernel

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// windowBytes limits what a socket has sent and its peer's process has not read.
	windowBytes = 256 << 10
	// SlowSegmentBytes limits a segment on a slow link, where the receiver must see progress.
	SlowSegmentBytes = 16 << 10
	// orphanTimeout is how long a closed socket tries to deliver the rest of its output.
	orphanTimeout = time.Minute
	// keepAliveMax bounds the time until an idle connection notices that the other host has rebooted.
	keepAliveMax = 3 * time.Second
)

// socket is one end of a TCP connection. Bytes arrive in order, late or never.
type socket struct {
	host          *Host
	boot          int
	local, remote netip.AddrPort
	peer          *socket
	file          *file // nil while the connection waits to be accepted

	input         []byte
	output        []segment
	outputBytes   int
	receivedBytes uint64
	sending       bool // a call of deliver is pending
	wantsRoom     bool // a write has hit the window
	stalledUntil  time.Duration
	lostAt        time.Duration // since when no packet arrives in either direction, or 0

	gotFIN, sentFIN, gotReset bool
	resetOnClose, closed      bool
	closedAt                  time.Duration
}

type segment struct {
	arrives    time.Duration
	data       []byte
	fin, reset bool
	hadTurn    bool // on the fair links of its route
}

func (s *socket) send(g segment) {
	g.arrives = arrival(s.host, s.peer.host, len(g.data))
	s.output, s.outputBytes = append(s.output, g), s.outputBytes+len(g.data)
	if !s.sending {
		s.sending = true
		schedule(g.arrives, s.deliver)
	}
}

// deliver hands the segments that are due to the peer.
func (s *socket) deliver() {
	for len(s.output) > 0 {
		if !s.output[0].hadTurn {
			s.takeTurn()
		}

		g := s.output[0]
		switch due := max(g.arrives, s.stalledUntil); {
		case s.lostAt != 0:
			return
		case s.boot != s.host.boots && !g.reset, s.closed && Now()-s.closedAt > orphanTimeout && !g.reset:
			s.output[0] = segment{arrives: g.arrives, reset: true} // The rest is lost, and the peer must not see a gap.
			s.output, s.outputBytes = s.output[:1], 0
			continue
		case due > Now():
			schedule(due, s.deliver)
			return
		case rejects(s.host, s.peer.host) && !s.gotReset:
			s.receiveReset()
			s.output, s.outputBytes = append(s.output[:0], segment{reset: true}), 0
			continue
		case s.host.off || !reaches(s.host, s.peer.host):
			world.blocked = append(world.blocked, s.deliver)
			return
		}
		s.output, s.outputBytes = s.output[1:], s.outputBytes-len(g.data)
		s.peer.receive(g)
	}
	s.sending = false
}

func (s *socket) receive(g segment) {
	switch {
	case g.reset:
		s.receiveReset()
	case s.closed || s.gotReset:
		if !g.fin {
			s.send(segment{reset: true})
		}
	case g.fin:
		s.gotFIN = true
		s.file.notify(s.events() &^ unix.EPOLLOUT)
	default:
		ports := uint64(s.local.Port())<<48 | uint64(s.remote.Port())<<32
		world.traffic = mix(mix(world.traffic, uint64(Now())), ports|uint64(crc32.ChecksumIEEE(g.data)))
		s.receivedBytes += uint64(len(g.data))
		if len(s.input) == 0 {
			s.input = g.data
		} else {
			s.input = append(s.input, g.data...)
		}
		s.file.notify(unix.EPOLLIN)
	}
}

func (s *socket) receiveReset() {
	s.gotReset = true
	s.file.notify(s.events())
}

// events returns what poll would report.
func (s *socket) events() (e uint32) {
	if s.room() > 0 || s.gotReset {
		e |= unix.EPOLLOUT
	}
	if len(s.input) > 0 {
		e |= unix.EPOLLIN
	}
	if s.gotFIN || s.gotReset {
		e |= unix.EPOLLIN | unix.EPOLLRDHUP
	}
	if s.gotReset || s.gotFIN && s.sentFIN {
		e |= unix.EPOLLHUP
	}
	return e
}

func (s *socket) room() int { return windowBytes - s.outputBytes - len(s.peer.input) }

func (s *socket) read(p []byte) (int, error) {
	switch {
	case len(s.input) > 0:
	case s.gotFIN:
		return 0, nil
	case s.gotReset:
		return 0, unix.ECONNRESET
	default:
		return 0, unix.EAGAIN
	}
	n := copy(p, s.input)
	s.input = s.input[n:]
	if s.peer.wantsRoom {
		s.peer.wantsRoom = false
		s.peer.file.notify(unix.EPOLLOUT)
	}
	return n, nil
}

func (s *socket) write(p []byte) (int, error) {
	if s.gotReset || s.sentFIN {
		return 0, unix.EPIPE
	}
	n := min(len(p), s.room())
	s.wantsRoom = n < len(p)
	if n <= 0 {
		if s.wantsRoom {
			return 0, unix.EAGAIN
		}
		return 0, nil
	}
	data := bytes.Clone(p[:n])
	if n > 1 && rand.IntN(16) == 0 { // A frame may be split at any byte.
		at := 1 + rand.IntN(n-1)
		s.send(segment{data: data[:at:at]})
		data = data[at:]
	}
	slow := s.host.BytesPerSecond+s.peer.host.BytesPerSecond+s.host.Out.BytesPerSecond+s.peer.host.In.BytesPerSecond > 0
	for slow && len(data) > SlowSegmentBytes {
		s.send(segment{data: data[:SlowSegmentBytes:SlowSegmentBytes]})
		data = data[SlowSegmentBytes:]
	}
	s.send(segment{data: data})
	if s.host.OnSend != nil {
		s.host.OnSend(s.remote)
	}
	return n, nil
}

func (s *socket) shutdown() {
	if !s.sentFIN && !s.gotReset {
		s.sentFIN = true
		s.send(segment{fin: true})
	}
}

func (s *socket) close() {
	s.closed, s.closedAt = true, Now()
	switch {
	case s.gotReset:
	case s.host.off:
		s.send(segment{reset: true})
		s.stalledUntil = Now() + rand.N(keepAliveMax)
	case s.resetOnClose || len(s.input) > 0:
		// Segments that have left the host still arrive.
		for keep := rand.IntN(len(s.output) + 1); len(s.output) > keep; s.output = s.output[:len(s.output)-1] {
			s.outputBytes -= len(s.output[len(s.output)-1].data)
		}
		s.send(segment{reset: true})
	default:
		s.shutdown()
	}
	s.input = nil
}
