package netio

import (
	"crypto/tls"
	"log/slog"
	"net/netip"
	"time"

	"millrace/perf"
)

// Listener is one address to accept connections on, and the protocol spoken there. The listeners of a server share
// its loops, connection limits and bytes in flight.
type Listener struct {
	Name    string  // for Conn.Listener, e.g. "PLAINTEXT"
	Address string  // host:port; port 0 picks one, see Server.Addresses
	Framing Framing // default: LengthPrefixed
	Handler Handler // default: Options.Handler

	// TLS, if set, encrypts the connections. The handler learns of one only after its handshake.
	TLS *tls.Config
	// WebSocket, if set, makes the bytes travel in WebSocket messages (RFC 6455) and lists the subprotocols, best first.
	// The handler learns of a connection before its upgrade, so its own deadline for a first frame covers that.
	WebSocket []string
	// Proxies are the addresses whose connections must begin with a header of the PROXY protocol, version 1 or 2, within
	// Options.HandshakeTimeout. The client's address in it replaces the proxy's, for the limits and for the handler. Other
	// addresses are served as they are, and closed if they send a header.
	Proxies []netip.Prefix
	// ProxiesSetting is what the log names as the source of Proxies.
	ProxiesSetting string
	// ReadToEnd delivers all frames that arrived before a reset, and discards the replies, which must not be spliced. It
	// is for protocols whose clients send and close without waiting for an answer.
	ReadToEnd bool
	// Unix makes Address the path of a Unix socket with mode 0600. The caller must hold a lock on its directory.
	Unix bool
}

// Options configure a Server. EnsureDefaults fills what is zero, Validate reports every fault at once.
type Options struct {
	Listeners []Listener
	Loops     int // event loops; default: GOMAXPROCS less one, at least one

	FrameBytesMax    int   // a longer frame costs its sender the connection; default 100 MiB
	InflightBytesMax int64 // bytes of frames being received or answered, all connections, and a quarter more for parked frames; default 256 MiB
	// SmallFrameBytes is the size up to which frames are read even beyond InflightBytesMax, at a cost of about as much for
	// each connection. It is for handlers that keep no frame; default 0.
	SmallFrameBytes int
	// StallTimeout closes a connection whose half-received frame grows by less than 4 KiB in that time while others wait for
	// memory. Default: SlowTimeout, within which a slow frame must also arrive whole if there is no room to park it.
	StallTimeout     time.Duration
	OutboundBytesMax int64 // unsent reply bytes of one connection beyond which no more requests are read from it; default 4 MiB (one reply may exceed it)

	ConnectionsMax           int            // default 100,000, and never above what RLIMIT_NOFILE leaves
	ConnectionsMaxPerAddress int            // default 2^31-1; -1: none but those of ConnectionsMaxOverrides
	ConnectionsMaxOverrides  map[string]int // address -> limit

	// Beside, if set, replaces the limits above: both servers share its limits, of which the last tenth is reserved for it.
	// A server beside another may have no listeners, and then only runs tasks.
	Beside *Server

	IdleTimeout       time.Duration // no complete request and nothing owed for this long: closed; default 10 min
	SlowTimeout       time.Duration // unsent bytes and no progress for this long: cut off; default 60 s
	DrainTimeout      time.Duration // Stop waits this long for answers that are due; default 5 s
	DrainStallTimeout time.Duration // Stop gives up on a peer that has taken nothing for this long; default 250 ms

	HandshakeTimeout time.Duration // from accept to the end of the TLS handshake; default 10 s
	HandshakesMax    int           // TLS handshakes in progress; more wait unread; default 1,000

	Pool    *perf.Pool
	Logger  *slog.Logger
	Handler Handler // of the listeners that have none
}

// Handler receives the life of connections, always on the connection's loop. It must not block.
type Handler interface {
	// OnOpen may set Conn.State.
	OnOpen(c *Conn)
	// OnFrame is one whole frame, without its head. x must be finished exactly once, now or later on the same loop, by
	// Reply, Drop or Close. x.Frame is valid until OnFrame returns, or, after x.Retain, until x is finished.
	OnFrame(x *Exchange)
	// OnSent says that the answer of x was taken by the kernel or, where the connection is closed, never will be. It
	// is called where x.Tell is set, and where the peer did not take the answer at once; of x only the fields that belong to
	// the handler, the times and Conn are there, until it returns.
	OnSent(x *Exchange)
	// OnHalfClose says that the peer sends no more, beside what it sent before, which may not be read yet: it may wait for
	// its answers, or be gone. Exchanges that wait for something to happen should be finished now.
	OnHalfClose(c *Conn)
	// OnDrain says that the server stops and reads no more frames. Exchanges that wait for something to happen should be
	// finished now.
	OnDrain(c *Conn)
	// OnClose says that the connection is gone. Exchanges that are not finished must still be finished
	// (their replies go nowhere).
	OnClose(c *Conn)
	// OnTimer runs when the time that this handler gave to Loop.SetTimer has come.
	OnTimer(l *Loop)
}

// Task is work for a loop. Post it from any goroutine.
type Task interface{ RunOnLoop(l *Loop) }
