package membership

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// localGate is a listener that substitutes for the cluster secret on the peer port of a secured node. Without a secret every
// link is on loopback, so the kernel knows which user's process has dialed. The gate admits root and the node's own user, who
// can read its data anyway, and the users who listen at the addresses of its peers.
type localGate struct {
	*net.TCPListener
	peers   func() []string
	refused func(remote net.Addr, reason error)

	admitted []net.Conn
}

// Connections are checked in batches, because reading the kernel's socket table takes milliseconds. With one read per
// connection, the listener's backlog would grow until every dialer had timed out.
const (
	batchMax  = 1024
	batchWait = time.Millisecond
)

// Accept implements net.Listener. It is not safe for concurrent use.
func (g *localGate) Accept() (net.Conn, error) {
	for len(g.admitted) == 0 {
		batch, err := g.acceptBatch()
		if len(batch) == 0 {
			return nil, err
		}
		// Most dialers have IPv4 sockets. The second pass also finds an entry that was skipped because the table changed.
		batch = g.judge(batch, tableIPv4)
		if len(batch) > 0 {
			batch = g.judge(batch, tableIPv4, tableIPv6)
		}
		for _, c := range batch {
			c.Close() // its dialer is gone, as after a health check
		}
	}
	c := g.admitted[0]
	g.admitted = g.admitted[1:]
	return c, nil
}

func (g *localGate) acceptBatch() (batch []net.Conn, _ error) {
	for deadline := (time.Time{}); len(batch) < batchMax; deadline = time.Now().Add(batchWait) {
		_ = g.SetDeadline(deadline) // fails only if Accept does
		c, err := g.TCPListener.Accept()
		if err != nil {
			return batch, err
		}
		batch = append(batch, c)
	}
	return batch, nil
}

// judge admits or refuses the connections for which the socket tables are conclusive, and returns the others.
func (g *localGate) judge(batch []net.Conn, tables ...string) (undecided []net.Conn) {
	sockets, err := readSockets(tables)
	for _, c := range batch {
		from, to := addressOf(c.RemoteAddr()), addressOf(c.LocalAddr())
		i := slices.IndexFunc(sockets, func(s socket) bool { return s.state == stateEstablished && s.local == from && s.remote == to })
		switch {
		case !from.Addr().IsLoopback(): // the handshake refuses it, and tells the dialer why
			g.admitted = append(g.admitted, c)
		case err != nil:
			g.refused(c.RemoteAddr(), fmt.Errorf("its user is unknown: %w", err))
			c.Close()
		case i >= 0 && g.trusts(sockets, sockets[i].uid):
			g.admitted = append(g.admitted, c)
		case i >= 0 && slices.Contains(tables, tableIPv6): // its listener could have been in the IPv6 table
			g.refused(c.RemoteAddr(), fmt.Errorf("user %d runs no node of this cluster", sockets[i].uid))
			c.Close()
		default:
			undecided = append(undecided, c)
		}
	}
	return undecided
}

func (g *localGate) trusts(sockets []socket, uid int) bool {
	return uid == 0 || uid == os.Geteuid() ||
		slices.ContainsFunc(g.peers(), func(peer string) bool { return listensAt(sockets, peer) == uid })
}

// listensAt returns the uid that owns the socket listening at an address, or -1.
func listensAt(sockets []socket, address string) int {
	resolved, err := net.ResolveTCPAddr("tcp", address) // to the one address that Listen would take
	if err != nil {
		return -1
	}
	at := addressOf(resolved)
	for _, host := range []netip.Addr{at.Addr(), netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		for _, s := range sockets {
			if s.state == stateListen && s.local == netip.AddrPortFrom(host, at.Port()) {
				return s.uid
			}
		}
	}
	return -1
}

func addressOf(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

const (
	tableIPv4 = "/proc/self/net/tcp" // netlink is faster, but the systemd unit forbids it
	tableIPv6 = "/proc/self/net/tcp6"

	stateEstablished = "01"
	stateListen      = "0A"
)

// socket is a line of the kernel's table of TCP sockets.
type socket struct {
	local, remote netip.AddrPort
	state         string
	uid           int
}

// readSockets parses the kernel's socket tables. It omits sockets that no process holds any more, which the kernel lists as
// root's.
func readSockets(tables []string) (sockets []socket, _ error) {
	for _, path := range tables {
		file, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) && path == tableIPv6 {
			break
		} else if err != nil {
			return nil, err
		}
		lines := bufio.NewScanner(file)
		for lines.Scan() {
			const local, remote, state, user, inode = 1, 2, 3, 7, 9
			if f := strings.Fields(lines.Text()); len(f) > inode && f[inode] != "0" {
				if uid, err := strconv.Atoi(f[user]); err == nil {
					sockets = append(sockets, socket{parseSocketAddress(f[local]), parseSocketAddress(f[remote]), f[state], uid})
				}
			}
		}
		if err := errors.Join(lines.Err(), file.Close()); err != nil {
			return nil, err
		}
	}
	return sockets, nil
}

// parseSocketAddress parses HOST:PORT in hexadecimal, where the host consists of 32-bit words in native byte order. Malformed
// input yields an address that matches no connection.
func parseSocketAddress(text string) netip.AddrPort {
	hostText, portText, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(hostText)
	for i := 0; i+4 <= len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	host, _ := netip.AddrFromSlice(raw)
	port, _ := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(host.Unmap(), uint16(port))
}
