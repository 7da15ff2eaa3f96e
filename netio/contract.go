package netio

import (
	"crypto/tls"
	"log/slog"
	"net/netip"
	"time"

	"millrace/internal/hotpath"
	"millrace/perf"
)

// Listener is one address to accept connections on, and the protocol spoken there. The listeners of a server share
// its loops, connection limits and bytes in flight.
type Listener struct {
	Name    string  // for Conn.Listener, e.g. "PLAINTEXT"
	Address string  // host:port; port 0 picks one, see Server.Addresses
	Framing Framing // default: LengthPrefixed
	Handler Handler // default: Options.Handler

	// TLS, if set, encrypts the connections. The handler sees a connection only after its handshake.
	TLS *tls.Config
	// WebSocket, if set, wraps the stream in WebSocket messages (RFC 6455) and lists the subprotocols in order of preference.
	// The handler sees a connection before the upgrade, so its own deadline for the first frame also covers the upgrade.
	WebSocket []string
	// Proxies are the addresses whose connections must begin with a PROXY protocol header, version 1 or 2, within
	// Options.HandshakeTimeout. The client address in the header replaces the proxy's, both for limits and for the handler.
	// Connections from other addresses are served directly, and closed if they send a header.
	Proxies []netip.Prefix
	// ProxiesSetting is the name of the setting that Proxies came from, for log messages.
	ProxiesSetting string
	// ReadToEnd delivers all frames that arrived before a reset, and discards the replies, which must not be spliced. It
	// is for protocols whose clients send and close without waiting for an answer.
	ReadToEnd bool
	// Unix makes Address the path of a Unix socket with mode 0600. The caller must hold a lock on its directory.
	Unix bool
}

// Options configure a Server. EnsureDefaults fills in the fields that are zero.
type Options struct {
	Listeners []Listener
	Loops     int // event loops; default: GOMAXPROCS minus one, at least one
	// ByLoad fills one loop after another, and moves the connections of a Mover as the load changes. Otherwise connections are spread
	// evenly over all loops, and stay.
	ByLoad bool

	// FrameBytesMax is the largest frame. A connection that announces a larger one is closed. The default is 100 MiB.
	FrameBytesMax int
	// InflightBytesMax limits the bytes of frames being received or answered, across all connections. Parked frames may use an
	// extra quarter. The default is 256 MiB.
	InflightBytesMax int64
	// SmallFrameBytes is the size up to which frames are read even if InflightBytesMax is exhausted, which can cost about that
	// much extra memory per connection. It is for handlers that retain no frames. The default is 0.
	SmallFrameBytes int
	// StallTimeout closes a connection whose partial frame grows, over that time, at less than 4 KiB per SlowTimeout while others wait
	// for memory. It defaults to SlowTimeout, which is also the time that a slow frame has to complete if there is no room to park it.
	StallTimeout time.Duration
	// ShedSlowFrames is for many untrusted peers. Up to 1 MiB, a frame's buffer and its charge then grow in smaller steps, at the
	// price of more copying. A slow frame that cannot be parked is closed as soon as memory is short, and while there are slow frames
	// the newest and the oldest waiting frames are admitted in turn. The more frames wait behind slow ones, the sooner a frame counts
	// as slow. Every other turn goes to the senders that are evidently fast; see priority.go.
	ShedSlowFrames bool
	// OutboundBytesMax is the number of unsent reply bytes above which no more requests are read from a connection. A single
	// reply may exceed it. The default is 4 MiB.
	OutboundBytesMax int64

	ConnectionsMax           int            // default 100,000; capped by RLIMIT_NOFILE
	ConnectionsMaxPerAddress int            // default 2^31-1; -1 admits only addresses in ConnectionsMaxOverrides
	ConnectionsMaxOverrides  map[string]int // address -> limit

	// Beside, if set, makes this server share the connection limits of another one instead of using the limits above. The last
	// tenth of the connections is reserved for the other server. With Beside, a server may have no listeners and only run
	// tasks.
	Beside *Server

	IdleTimeout       time.Duration // closes a connection with no request and no pending reply; default 10 min
	SlowTimeout       time.Duration // resets a connection that reads none of its unsent replies; default 60 s
	DrainTimeout      time.Duration // how long Stop waits for pending replies; default 5 s
	DrainStallTimeout time.Duration // how long Stop waits for a peer that reads nothing; default 250 ms

	HandshakeTimeout time.Duration // for each answer of a client in a TLS handshake, and for a PROXY header; default 10 s
	HandshakesMax    int           // TLS handshakes in progress; more wait unread; default 1,000

	Thresholds hotpath.Thresholds

	Pool    *perf.Pool
	Logger  *slog.Logger
	Handler Handler // default for listeners without a Handler
}

// Handler receives the events of connections. Its methods run on the connection's loop and must not block.
type Handler interface {
	// OnOpen is called for a new connection. It may set Conn.State.
	OnOpen(c *Conn)
	// OnFrame delivers one complete frame, without its head. x must be finished exactly once, now or later on the same loop,
	// with Reply, Drop or Close. x.Frame is valid until OnFrame returns or, after x.Retain, until x is finished.
	OnFrame(x *Exchange)
	// OnSent reports that the reply of x was written to the kernel or, if the connection is closed, never will be. It is called
	// if x.Tell is set or if the reply could not be written immediately. Only Conn, the times and the handler's own fields of x
	// are valid, and only until OnSent returns.
	OnSent(x *Exchange)
	// OnHalfClose reports that the peer has stopped sending, although earlier input may still be unread. The peer may be
	// waiting for replies, or may be gone. The handler should finish long-waiting exchanges now.
	OnHalfClose(c *Conn)
	// OnDrain reports that the server is stopping and reads no more frames. The handler should finish long-waiting exchanges
	// now.
	OnDrain(c *Conn)
	// OnClose reports that the connection is closed. Open exchanges must still be finished; their replies are discarded.
	OnClose(c *Conn)
	// OnTimer is called at the time that this handler passed to Loop.SetTimer.
	OnTimer(l *Loop)
}

// Task is work for a loop. Post it from any goroutine.
type Task interface{ RunOnLoop(l *Loop) }
