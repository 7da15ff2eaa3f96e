package netio

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"runtime"
	"slices"
	"time"

	"millrace/perf"
)

const (
	inflightBytesFloor = 1 << 20 // less would not fit even a few chunks
	loopsMax           = 256
	poolRetainBytes    = 64 << 20
)

// EnsureDefaults sets the fields that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	setDefault(&o.FrameBytesMax, 100<<20)
	setDefault(&o.InflightBytesMax, 256<<20)
	setDefault(&o.Loops, defaultLoops(runtime.GOMAXPROCS(0), o.InflightBytesMax))
	setDefault(&o.OutboundBytesMax, 4<<20)
	setDefault(&o.ConnectionsMax, 100_000)
	setDefault(&o.ConnectionsMaxPerAddress, math.MaxInt32)
	setDefault(&o.IdleTimeout, 10*time.Minute)
	setDefault(&o.SlowTimeout, 60*time.Second)
	setDefault(&o.StallTimeout, o.SlowTimeout)
	setDefault(&o.DrainTimeout, 5*time.Second)
	setDefault(&o.DrainStallTimeout, 250*time.Millisecond)
	setDefault(&o.HandshakeTimeout, 10*time.Second)
	setDefault(&o.HandshakesMax, 1000)
	o.Thresholds.EnsureDefaults()

	o.Listeners = slices.Clone(o.Listeners)
	for i := range o.Listeners {
		n := &o.Listeners[i]
		setDefault(&n.Handler, o.Handler)
		if n.Framing == nil {
			n.Framing = LengthPrefixed
		}
	}

	if o.Pool == nil {
		o.Pool = perf.NewPool(poolRetainBytes)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// defaultLoops leaves one P spare. A loop keeps its P while it waits in epoll, so without a spare one other goroutines would have to
// wait for sysmon. A small budget means fewer loops, since each loop's slack reduces the largest frame that fits. The slack is
// unaskedBytesMax, what a loop may charge to InflightBytesMax without a reservation; that of all loops is kept within an eighth of
// it.
func defaultLoops(procs int, inflightBytesMax int64) int {
	return max(1, min(procs-1, loopsMax, int(inflightBytesMax/8/unaskedBytesMax)))
}

// Validate reports all invalid options in one error.
func (o *Options) Validate() error {
	var faults []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}

	check(len(o.Listeners) > 0 || o.Beside != nil, "no listener")
	names := make(map[string]bool)
	for _, n := range o.Listeners {
		check(n.Name != "" && !names[n.Name], "listener name %q is empty or used twice", n.Name)
		names[n.Name] = true
		check(n.Handler != nil, "listener %s: no handler", n.Name)
		_, _, err := net.SplitHostPort(n.Address)
		check(err == nil || (n.Unix && n.Address != ""), "listener %s: address %q is not host:port", n.Name, n.Address)
	}

	check(o.Loops > 0 && o.Loops <= loopsMax, "loops is %d, not in 1..%d", o.Loops, loopsMax)
	check(o.FrameBytesMax > 0 && o.FrameBytesMax <= math.MaxInt32, "frame bytes max is %d, not in 1..2^31-1", o.FrameBytesMax)
	check(o.InflightBytesMax >= inflightBytesFloor, "inflight bytes max is %d, below %d", o.InflightBytesMax, inflightBytesFloor)
	check(o.SmallFrameBytes >= 0 && o.SmallFrameBytes <= chunkBytes, "small frame bytes is %d, not in 0..%d", o.SmallFrameBytes, chunkBytes)
	check(o.OutboundBytesMax > 0, "outbound bytes max is %d", o.OutboundBytesMax)

	check(o.ConnectionsMax > 0, "connections max is %d", o.ConnectionsMax)
	check(o.ConnectionsMaxPerAddress >= -1, "connections max per address is %d", o.ConnectionsMaxPerAddress)
	for address, limit := range o.ConnectionsMaxOverrides {
		check(address != "" && limit >= 0, "connections override %q is %d", address, limit)
	}

	check(o.IdleTimeout > 0, "idle timeout is %v", o.IdleTimeout)
	check(o.SlowTimeout > 0, "slow timeout is %v", o.SlowTimeout)
	check(o.HandshakeTimeout > 0, "handshake timeout is %v", o.HandshakeTimeout)
	check(o.DrainTimeout > 0, "drain timeout is %v", o.DrainTimeout)
	check(o.DrainStallTimeout > 0, "drain stall timeout is %v", o.DrainStallTimeout)
	return errors.Join(faults...)
}
