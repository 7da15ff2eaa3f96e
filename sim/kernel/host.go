package kernel

import (
	"fmt"
	"net/netip"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Host is a machine. It outlives its processes.
type Host struct {
	Addr netip.Addr
	// Disk is the host's only file system. Replace it only while no process runs.
	Disk interface{ PebbleFS() vfs.FS }

	// These fields apply to the processes that start afterwards.
	CPUs     int   // What runtime.GOMAXPROCS reports.
	DriftPPM int64 // How many parts per million the clocks run fast, or slow if negative.
	// One in so many attempts to take a mutex first yields, or stalls for up to 50 ms. 0 means none.
	YieldOneIn, StallOneIn uint64

	// These fields describe the host's link, in both directions.
	Delay          time.Duration
	Loss           float64 // The share of segments that need a retransmission.
	BytesPerSecond int     // 0 means no limit.
	// Spared, if set, is a host that it reaches over another link, which has none of these faults.
	Spared *Host
	// In and Out are the two directions of a link on which the connections take turns.
	In, Out FairLink
	// OnSend, if set, is called after a process of the host has written to a socket. It may kill or pause that process.
	OnSend func(to netip.AddrPort)

	ahead     time.Duration
	boots     int
	off       bool
	offSince  time.Duration
	busyUntil time.Duration // when the link has sent its queue
	lastPort  uint16
}

// NewHost adds a host with an IP address.
func NewHost(address string) *Host {
	h := &Host{Addr: netip.MustParseAddr(address)}
	world.hosts[h.Addr] = h
	return h
}

// BootID changes with each power cut.
func (h *Host) BootID() string { return fmt.Sprint("boot-", h.boots) }

// SetClock sets the error of the wall clock. The monotonic clock does not jump.
func (h *Host) SetClock(ahead time.Duration) {
	h.ahead = ahead
	for _, p := range world.processes[1:] {
		if p.Host == h {
			setAhead(p.id, int64(ahead))
		}
	}
}

// Start runs main as a new process, and boots the host if it is off. The process exits when main returns.
func (h *Host) Start(main func()) *Process {
	if h.off {
		h.off = false
		retransmit()
	}
	p := &Process{Host: h, id: len(world.processes)}
	world.processes = append(world.processes, p)
	configure(p.id, h.CPUs, h.DriftPPM, h.YieldOneIn, h.StallOneIn)
	setAhead(p.id, int64(h.ahead))
	go func() {
		enter(p.id)
		p.Started = time.Now()
		runtime.Gosched() // The process may have been killed or paused already.
		main()
		p.Kill()
	}()
	return p
}

// CutPower ends the host's processes without a word to their peers. The caller decides what is left on the disk.
func (h *Host) CutPower() {
	h.off, h.offSince = true, Now()
	h.boots++
	Intervene(func() {
		for _, p := range world.processes[1:] {
			if p.Host == h {
				p.end()
			}
		}
	})
}

// Process is a set of goroutines, timers and descriptors.
type Process struct {
	Host    *Host
	Started time.Time // by its own clocks
	// OnExit, if set, is called when the process ends in any way. It must not block.
	OnExit func()

	id    int
	state uint8
}

// Self returns the calling process.
func Self() *Process { return world.processes[processID()] }

// Alive reports whether the process runs or is paused.
func (p *Process) Alive() bool { return p.state != dead }

// Pause is SIGSTOP.
func (p *Process) Pause() { Intervene(func() { p.set(paused) }) }

// Resume is SIGCONT.
func (p *Process) Resume() { p.set(running) }

// Kill is SIGKILL. A process may kill itself, and then Kill does not return.
func (p *Process) Kill() { Intervene(p.end) }

func (p *Process) end() {
	if !p.Alive() {
		return
	}
	p.set(dead)
	for _, f := range world.files {
		if f != nil && f.owner == p {
			f.close()
		}
	}
	if p.OnExit != nil {
		p.OnExit()
	}
}

func (p *Process) set(state uint8) {
	if p.Alive() {
		p.state = state
		setState(p.id, state)
	}
}

// Intervene runs f at one instant, even if the caller's process tends to stall or f stops that process. f must not block.
func Intervene(f func()) {
	self := Self()
	enter(1)
	f()
	enter(self.id)
	if self.state != running {
		runtime.Gosched()
	}
}
