package peer

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
)

// Invariants of a handshake:
//
//   - The secret is never sent. Each MAC covers fresh challenges of both sides, so a recorded handshake cannot be replayed.
//   - The acceptor reveals its identity only after it has verified the dialer's MAC.
//   - No handler sees a link before the handshake has ended, with TLS if that was agreed.

// Both sides send a greeting at once. The dialer then sends its introduction, and the acceptor answers with its own, or
// with an empty frame if the MAC is wrong. Numbers are big-endian.
//
//	greeting      magic 8, oldest version 1, newest version 1, has a secret 1, challenge 32
//	introduction  a frame: service 1, instance 16, recovery 8, node id 4, member 8, cluster id, options 1, MAC 32
//
// The MAC is HMAC-SHA256 of everything before it in the handshake, beginning with the dialer's greeting. The acceptor
// repeats the service if it serves the link, and sends notServed otherwise. If both have a secret, a TLS handshake
// follows, unless both introductions have optionPlain. The MACs cover the versions and the options, so an
// attacker on the path cannot force a downgrade.
const (
	// magic looks like a negative length to a Kafka port and a malformed request line to an HTTP port, so both reject it
	// immediately.
	magic = "\x89MRPEER\n"

	// version is the only one that this program speaks.
	version = 3

	// optionPlain offers to leave this link unencrypted. Unknown options are ignored.
	optionPlain = 1 << 0

	challengeBytes       = 32
	introductionBytesMin = 1 + 16 + 8 + 4 + 8 + 1 + sha256.Size
	introductionBytesMax = 1024

	notServed Service = 0

	secretRemedy = "run `millrace cluster secret FILE` once, copy the file to every node and start each with --cluster-secret FILE"
	portRemedy   = "name the node's peer address (--peer-listen), not its client or admin address"
)

// UpgradeRemedy is the way out for a cluster whose running nodes are too old to serve beside this release.
const UpgradeRemedy = "either run 0.11.0 on every node and `millrace cluster upgrade` first, " +
	"or stop all nodes and then start them all with this release"

// handshake is one side's state while a link is set up.
type handshake struct {
	network    *Network
	conn       *Conn
	secrets    []*secret // the candidates; after an introduction, only the one in use
	transcript []byte

	ownOptions, remoteOptions byte
}

// dial runs the dialer's side, with the one secret that Network.dial has given it. A refusal is ErrOtherCluster if the identities
// explain it, and otherwise ErrNotServed. They do not explain it for Discovery, which is served to any cluster, nor if the acceptor
// has no cluster id because it is still joining.
func (h *handshake) dial(service Service, own Identity) error {
	sent, err := h.greet()
	var received []byte
	if err == nil {
		received, err = h.readGreeting()
	}
	if closedByPeer(err) {
		return fmt.Errorf("%w: it closed the connection without a greeting; unless it was stopping, %s", ErrNotPeer, portRemedy)
	}
	if err != nil {
		return err
	}
	h.transcript = append(sent, received...)

	if err := h.introduce(service, own); err != nil {
		return err
	}
	served, err := h.readIntroduction()
	if err != nil {
		return err
	}
	if served == service {
		return h.startTLS(tls.Client, own)
	}

	// The acceptor gives no reason for a refusal, so the reason is derived from its identity.
	if err := own.mismatch(h.conn.remote); err != nil && service != Discovery && h.conn.remote.ClusterID != "" {
		return err
	}
	return fmt.Errorf("%w: it does not accept %s links yet; if this persists, see its log", ErrNotServed, service)
}

// accept runs the acceptor's side and returns the handler of the link. A dialer that admit refuses still gets this node's
// introduction, from whose identity it derives the reason.
func (h *handshake) accept() (func(*Conn), error) {
	sent, err := h.greet()
	if err != nil {
		return nil, err
	}
	received, err := h.readGreeting()
	if err != nil {
		return nil, err
	}
	h.transcript = append(received, sent...)

	service, err := h.readIntroduction()
	if err != nil {
		_ = h.conn.Send() // An empty frame tells the dialer of the failure. The link ends either way.
		return nil, err
	}

	own, handler, err := h.network.admit(h.conn, service)
	if err != nil {
		_ = h.introduce(notServed, own)
		return nil, err
	}

	if err := h.introduce(service, own); err != nil {
		return nil, err
	}
	if err := h.startTLS(tls.Server, own); err != nil {
		return nil, err
	}
	return handler, h.conn.establish(service)
}

// greet sends this side's greeting, and returns it for the transcript.
func (h *handshake) greet() ([]byte, error) {
	var challenge [challengeBytes]byte
	rand.Read(challenge[:])

	var secretFlag byte
	if h.hasSecret() {
		secretFlag = 1
	}
	greeting := append([]byte(magic), version, version, secretFlag)
	greeting = append(greeting, challenge[:]...)
	_, err := h.conn.socket.Write(greeting)
	return greeting, err
}

// readGreeting returns the other side's greeting. It fails if the two sides cannot be linked.
func (h *handshake) readGreeting() ([]byte, error) {
	// The magic is compared first, even if it is incomplete, because another protocol may send less than a greeting.
	start, err := h.conn.reader.Peek(len(magic))
	if string(start) != magic[:len(start)] {
		return nil, fmt.Errorf("%w: it sent %q; %s", ErrNotPeer, start, portRemedy)
	}
	if err != nil {
		return nil, err
	}

	greeting := make([]byte, len(magic)+3+challengeBytes)
	if _, err := io.ReadFull(h.conn.reader, greeting); err != nil {
		return nil, err
	}

	oldest, newest := greeting[len(magic)], greeting[len(magic)+1]
	remoteSecret := greeting[len(magic)+2] != 0
	ownSecret := h.hasSecret()
	switch {
	case newest < version:
		return nil, fmt.Errorf("%w: it runs an earlier release; %s", ErrVersion, UpgradeRemedy)
	case oldest > version:
		return nil, fmt.Errorf("%w: it speaks versions %d to %d and this node %d; upgrade this node", ErrVersion, oldest, newest, version)
	case remoteSecret && !ownSecret:
		return nil, fmt.Errorf("%w: it has a secret and this node has none; copy its file here and add --cluster-secret FILE", ErrSecret)
	case ownSecret && !remoteSecret:
		return nil, fmt.Errorf("%w: this node has a secret and it has none; copy the file there and add --cluster-secret FILE", ErrSecret)
	case !ownSecret && !isLoopback(h.conn.RemoteAddr()):
		return nil, fmt.Errorf("%w: links beyond loopback need a secret; %s", ErrSecret, secretRemedy)
	}

	return greeting, nil
}

// introduce sends this side's introduction with its MAC.
func (h *handshake) introduce(service Service, own Identity) error {
	body := append([]byte{byte(service)}, h.network.instance[:]...)
	body = binary.BigEndian.AppendUint64(body, own.Recovery)
	body = binary.BigEndian.AppendUint32(body, uint32(own.NodeID))
	body = binary.BigEndian.AppendUint64(body, own.Member)
	body = append(body, own.ClusterID...)
	// Every other service carries credentials, or can change the cluster state.
	if service == Replication && h.network.plainReplication {
		h.ownOptions |= optionPlain
	}
	body = append(body, h.ownOptions)

	h.record(body)
	return h.conn.Send(body, h.secrets[0].mac(h.transcript))
}

// readIntroduction verifies the other side's introduction, stores its identity in the link, and returns the service that it names.
func (h *handshake) readIntroduction() (Service, error) {
	frame, err := h.conn.Receive(nil)
	if err != nil {
		return 0, err
	}

	end := len(frame) - sha256.Size
	if len(frame) < introductionBytesMin || !h.verify(frame[:end], frame[end:]) {
		return 0, fmt.Errorf("%w: its secret differs from this node's; give every node a copy of the same --cluster-secret file, "+
			"and while you change it, the old one as millrace.cluster.previous.secret.file", ErrSecret)
	}

	end--
	h.remoteOptions = frame[end]
	// The instance is random for each Network, so an equal one means that the node has dialed itself.
	h.conn.self = [16]byte(frame[1:]) == h.network.instance
	h.conn.remote = Identity{
		Recovery:  binary.BigEndian.Uint64(frame[17:]),
		NodeID:    int32(binary.BigEndian.Uint32(frame[25:])),
		Member:    binary.BigEndian.Uint64(frame[29:]),
		ClusterID: string(frame[37:end]),
	}
	return Service(frame[0]), nil
}

// encrypts reports whether TLS follows the introductions.
func (h *handshake) encrypts() bool {
	waived := h.ownOptions&h.remoteOptions&optionPlain != 0
	return h.hasSecret() && !waived
}

func (h *handshake) hasSecret() bool {
	return len(h.secrets[0].bytes) > 0
}

// record adds an introduction to the transcript. The length keeps the two introductions apart.
func (h *handshake) record(body []byte) {
	h.transcript = binary.BigEndian.AppendUint32(h.transcript, uint32(len(body)))
	h.transcript = append(h.transcript, body...)
}

// verify adds the other side's introduction to the transcript, and selects the secret that its MAC was made with. An acceptor has two
// candidates while the cluster's secret is being changed.
func (h *handshake) verify(body, mac []byte) bool {
	h.record(body)
	for _, s := range h.secrets {
		if hmac.Equal(mac, s.mac(h.transcript)) {
			h.secrets = []*secret{s}
			return true
		}
	}
	return false
}

// closedByPeer reports whether the other side ended the connection.
func closedByPeer(err error) bool {
	_, fromKernel := errors.AsType[*os.SyscallError](err)
	return errors.Is(err, io.EOF) || (fromKernel && !os.IsTimeout(err))
}

func isLoopback(address net.Addr) bool {
	tcp, ok := address.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
