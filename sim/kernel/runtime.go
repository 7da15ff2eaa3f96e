package kernel

import (
	"context"
	"net"
	_ "unsafe" // for go:linkname
)

// States of a process, numbered as in the runtime.
const (
	running uint8 = iota
	paused
	dead
)

// seedRuntime makes the calling goroutine process 1, and seeds the scheduler and package math/rand.
//
//go:linkname seedRuntime runtime.simSeed
func seedRuntime(seed uint64)

//go:linkname configure runtime.simConfigure
func configure(process, cpus int, ppm int64, yieldOneIn, stallOneIn uint64)

// setState stops or continues all goroutines and timers of a process.
//
//go:linkname setState runtime.simSetState
func setState(process int, state uint8)

//go:linkname setAhead runtime.simSetAhead
func setAhead(process int, nanoseconds int64)

//go:linkname setCalm runtime.simSetCalm
func setCalm(calm bool)

//go:linkname processID runtime.simProcessID
func processID() int

// enter moves the calling goroutine to a process. The goroutines and timers that it starts belong to that process too.
//
//go:linkname enter runtime.simEnter
func enter(process int)

//go:linkname setQuiet runtime.simQuiet
func setQuiet(quiet bool)

//go:linkname setPolls runtime.simSetPolls
func setPolls(polls bool)

// OnEventLoop reports whether the caller runs inside Poller.Polling, where all clients of that loop would wait for it.
//
//go:linkname OnEventLoop runtime.simPolls
func OnEventLoop() bool

// trueTime is the virtual time in Unix nanoseconds, without the error of any host's clock.
//
//go:linkname trueTime runtime.simTime
func trueTime() int64

// scheduleHash is a hash of the order in which goroutines have run.
//
//go:linkname scheduleHash runtime.simTrace
func scheduleHash() uint64

//go:linkname redirectNet net.simRedirect
func redirectNet(dial func(context.Context, string) (net.Conn, error), listen func(string) (net.Listener, error))
