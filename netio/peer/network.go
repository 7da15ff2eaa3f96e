package peer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Invariants of a network:
//
//   - Every open link, dialed or accepted, is in conns, so that Close reaches it. A link that is tracked after Close is closed at once.
//   - An accepted connection counts against the limits on handshakes until it has authenticated or is closed.
//   - Only Discovery is served to a node with another cluster id or recovery epoch.
//   - mu is never held over I/O or while a handler runs. Conn.Close takes it.

const (
	// handshakeTimeout limits a whole Dial, and the handshake of an accepted connection.
	handshakeTimeout = 10 * time.Second
	// handshakesMax limits the accepted connections of one address that have not authenticated yet, and handshakesTotalMax those
	// of all. Beyond a limit the oldest is closed, so idle connections cannot lock real peers out. The total has room for all the
	// links that a large cluster dials at once to a node that has started.
	handshakesMax      = 256
	handshakesTotalMax = 2048
	// linksMax limits the total number of connections. Beyond it, dialers get ErrNotServed.
	linksMax = 8192
	// acceptBackoff is the pause after a failed accept, which usually means that file descriptors ran out.
	acceptBackoff = 50 * time.Millisecond
)

var errTooManyLinks = fmt.Errorf("more than %d peer links are open; `ss -tn` shows from where", linksMax)

// Options configure a Network.
type Options struct {
	Listener net.Listener // closed by Network.Close; nil for a Network that only dials
	Secret   []byte       // if empty, only loopback links are allowed
	// PreviousSecret is the old secret during a rolling change. It is accepted too, and Dial tries it if Secret is rejected.
	PreviousSecret []byte
	Logger         *slog.Logger // nil disables logging
	// PlainReplication leaves a link of the Replication service unencrypted if the other node allows that too. Its handshake
	// still proves the secret, but nothing protects its frames from being read or forged.
	PlainReplication bool
}

// Network is one node's end of all its links. It is safe for concurrent use.
type Network struct {
	listener net.Listener
	secrets  []*secret // the current secret first, which is empty if none is set
	instance [16]byte  // random, so that a node recognizes a link to itself
	warnings warnings
	lifetime context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	plainReplication bool

	mu         sync.Mutex
	identity   Identity
	handlers   map[Service]func(*Conn)
	conns      map[*Conn]struct{}
	handshakes []*Conn // oldest first
}

// New returns a Network with a blank identity that accepts links until Close.
func New(o Options) *Network {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	n := &Network{
		listener:         o.Listener,
		secrets:          []*secret{newSecret(o.Secret)},
		warnings:         warnings{log: o.Logger},
		plainReplication: o.PlainReplication,
		handlers:         map[Service]func(*Conn){},
		conns:            map[*Conn]struct{}{},
	}
	if len(o.PreviousSecret) > 0 {
		n.secrets = append(n.secrets, newSecret(o.PreviousSecret))
	}
	rand.Read(n.instance[:])

	n.lifetime, n.cancel = context.WithCancel(context.Background())
	n.running.Go(n.closeDeadLinks)
	if n.listener != nil {
		n.running.Go(n.acceptLoop)
	}
	return n
}

// SetIdentity sets the identity for future handshakes. Open links are not affected.
func (n *Network) SetIdentity(identity Identity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.identity = identity
}

// Handle sets the handler for future links of a service; nil removes it. Each link gets its own goroutine and is closed
// when the handler returns.
func (n *Network) Handle(service Service, handler func(*Conn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handlers[service] = handler
}

// Dial opens a link to a service of the node at address. ctx applies only to the dial, not to the link. While the secret is being
// changed, the other node may know only the previous one, so that is tried second.
func (n *Network) Dial(ctx context.Context, address string, service Service) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	c, err := n.dial(ctx, address, service, n.secrets[0])
	if errors.Is(err, ErrSecret) && len(n.secrets) > 1 {
		c, err = n.dial(ctx, address, service, n.secrets[1])
	}

	switch {
	case err == nil:
		return c, nil
	case n.lifetime.Err() != nil:
		err = net.ErrClosed
	case errors.Is(err, syscall.ECONNREFUSED):
		err = fmt.Errorf("%w: start that node, or correct the address", ErrRefused)
	case errors.As(err, new(*net.DNSError)):
		err = fmt.Errorf("%w: correct the name, or add it to DNS", err)
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("no answer (%w): check the node, the address and the firewall", context.DeadlineExceeded)
	}
	return nil, fmt.Errorf("peer %s: %w", address, err)
}

// DialNode is like Dial, but fails if a node other than nodeID answers, as can happen with a stale name or a reused address.
func (n *Network) DialNode(ctx context.Context, nodeID int32, address string, service Service) (*Conn, error) {
	c, err := n.Dial(ctx, address, service)
	if err == nil && c.remote.NodeID != nodeID {
		c.Close()
		return nil, fmt.Errorf("peer %s: %w: node %d answers at %s instead of node %d; if this lasts, correct the name or the address",
			address, ErrOtherNode, c.remote.NodeID, c.RemoteAddr(), nodeID)
	}
	return c, err
}

// dial makes one attempt to open a link, with one secret. establish ends the handshake's limit on the frame size, and turns keepalive
// on.
func (n *Network) dial(ctx context.Context, address string, service Service, s *secret) (*Conn, error) {
	socket, err := n.connect(ctx, address)
	if err != nil {
		return nil, err
	}

	c := n.track(socket)
	n.mu.Lock()
	own := n.identity
	n.mu.Unlock()

	// The handshake knows no context, so it is interrupted by closing the link.
	stop := context.AfterFunc(ctx, func() { c.Close() })
	err = (&handshake{network: n, conn: c, secrets: []*secret{s}}).dial(service, own)
	if !stop() {
		err = ctx.Err()
	}

	if err == nil {
		err = c.establish(service)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Refuses reports whether the host at address actively refuses connections. A timeout does not count. A refusal suggests that the
// node's process is gone. It makes no handshake.
func (n *Network) Refuses(ctx context.Context, address string) bool {
	socket, err := n.connect(ctx, address)
	if err == nil {
		socket.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// connect opens a TCP connection, and gives up when the Network is closed. Go's keepalive is off, since establish sets the link's
// own.
func (n *Network) connect(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	defer context.AfterFunc(n.lifetime, cancel)()
	return (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
}

// Close closes the listener and every link, dialed ones too, and waits for the handlers. It may be called again.
func (n *Network) Close() error {
	n.cancel()

	var err error
	// Close the listener first, so that a peer that sees its link close then finds the port refusing connections.
	if n.listener != nil {
		err = n.listener.Close()
		if errors.Is(err, net.ErrClosed) {
			err = nil
		}
	}

	for _, c := range n.links() {
		c.Close()
	}
	n.running.Wait()
	return err
}

func (n *Network) links() []*Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.conns))
}

// acceptLoop serves each accepted connection on a goroutine of its own, until the Network is closed.
func (n *Network) acceptLoop() {
	for {
		socket, err := n.listener.Accept()
		if err == nil {
			c := n.track(socket)
			c.host, _, _ = net.SplitHostPort(socket.RemoteAddr().String()) // Every accepted socket has both parts.
			if oldest := n.beginHandshake(c); oldest != nil {
				oldest.Close()
			}
			n.running.Go(func() { n.serve(c) })
			continue
		}

		if errors.Is(err, net.ErrClosed) || n.lifetime.Err() != nil {
			return
		}
		n.warnings.warn("peer port cannot accept", n.listener.Addr(), err)
		time.Sleep(acceptBackoff)
	}
}

// serve runs the handshake of an accepted connection and then its handler, and closes it.
func (n *Network) serve(c *Conn) {
	defer c.Close()
	_ = c.socket.SetDeadline(time.Now().Add(handshakeTimeout)) // This fails only on a closed socket, as the handshake then does.
	handler, err := (&handshake{network: n, conn: c, secrets: n.secrets}).accept()

	// Health checks, Refuses and dialers that gave up are not worth a log line.
	switch {
	case err == nil:
		handler(c)
	case errors.Is(err, ErrNotPeer):
		n.warnings.warn("peer link refused", c.RemoteAddr(),
			errors.New("this port is for the nodes of the cluster; point clients at the --listen address"))
	case errors.Is(err, ErrSecret), errors.Is(err, ErrOtherCluster), errors.Is(err, ErrVersion), errors.Is(err, errTooManyLinks):
		n.warnings.warn("peer link refused", c.RemoteAddr(), err)
	}
}

// admit decides whether an authenticated dialer is served, and returns the handler. It returns this node's identity even with an
// error, because the dialer is told no reason and derives one from that. Discovery is how a node learns about a cluster, so it is
// served whatever cluster id and recovery epoch the dialer has.
func (n *Network) admit(c *Conn, service Service) (Identity, func(*Conn), error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endHandshakeLocked(c)

	own := n.identity
	handler := n.handlers[service]
	if err := own.mismatch(c.remote); err != nil && service != Discovery {
		if own.ClusterID == "" {
			err = ErrNotServed // Members dial a node that is still joining, which is no reason for a warning.
		}
		return own, nil, err
	}
	if handler == nil {
		return own, nil, ErrNotServed
	}
	if len(n.conns) > linksMax {
		return own, nil, errTooManyLinks
	}
	return own, handler, nil
}

// track wraps socket in a Conn that Network.Close will close. If the Network is already closed, so is the returned Conn.
func (n *Network) track(socket net.Conn) *Conn {
	c := newConn(n, socket)
	n.mu.Lock()
	n.conns[c] = struct{}{}
	n.mu.Unlock()

	if n.lifetime.Err() != nil {
		c.Close()
	}
	return c
}

func (n *Network) untrack(c *Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
	n.endHandshakeLocked(c)
}

// beginHandshake counts c against the limits on handshakes, and returns the connection that must make room, if any.
func (n *Network) beginHandshake(c *Conn) *Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handshakes = append(n.handshakes, c)

	var ofHost int
	var oldestOfHost *Conn
	for _, other := range slices.Backward(n.handshakes) {
		if other.host == c.host {
			ofHost++
			oldestOfHost = other
		}
	}

	switch {
	case ofHost > handshakesMax:
		return oldestOfHost
	case len(n.handshakes) > handshakesTotalMax:
		return n.handshakes[0]
	}
	return nil
}

func (n *Network) endHandshakeLocked(c *Conn) {
	n.handshakes = slices.DeleteFunc(n.handshakes, func(other *Conn) bool { return other == c })
}
