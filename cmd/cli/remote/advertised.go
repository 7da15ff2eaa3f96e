package remote

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/cmd/doctor"
)

// visitTimeout limits the check of an advertised address.
const visitTimeout = time.Second

var errOtherBroker = errors.New("another broker answers there")

// Misdirection is the error for brokers that the cluster lists as running, but that are not at the addresses which they
// advertise. It is the usual reason why a client connects and then can do nothing.
type Misdirection struct {
	seed   string // The address at which a broker did answer.
	strays []stray
	All    bool // No broker is at its advertised address.
}

type stray struct {
	id      int32
	address string
	err     error
}

func (m *Misdirection) Error() string { return m.Found() + "; " + m.Cure() }

// Found describes the wrong addresses.
func (m *Misdirection) Found() string {
	var list []string
	for _, s := range m.strays {
		list = append(list, fmt.Sprintf("node %d advertises %s (%s)", s.id, s.address, dialFault(s.err)))
	}
	return fmt.Sprintf("%s answers, but sends clients to an address that does not work from here: %s", m.seed, strings.Join(list, ", "))
}

// Cure says how to correct the addresses.
func (m *Misdirection) Cure() string {
	if !m.All {
		return "unless that node has just stopped, connect to a listener whose advertised addresses this host reaches, " +
			"or correct the node's advertised.listeners (docs/containers.md#addresses)"
	}
	return doctor.AdvertiseCure(m.seed)
}

// dialFault returns the reason of a failed dial, without the addresses that the net package adds.
func dialFault(err error) string {
	var name *net.DNSError
	if errors.As(err, &name) {
		return "the name does not resolve"
	}
	text := err.Error()
	return strings.TrimSpace(text[strings.LastIndex(text, ":")+1:])
}

// FindMisdirection checks the advertised addresses, and returns nil if it finds no fault. Unless it is thorough, it reports
// only that no address works, and does not count one that is merely slow: a node that has just stopped is still listed.
func (f *Flags) FindMisdirection(ctx context.Context, s *Session, thorough bool) *Misdirection {
	if f.DataDir != "" { // Every address leads to the socket.
		return nil
	}
	cluster, err := s.Brokers(ctx)
	isSeed := func(b kmsg.MetadataResponseBroker) bool { return slices.Contains(f.Brokers, HostPort(b.Host, b.Port)) }
	if err != nil || len(cluster.Brokers) == 0 || !thorough && slices.ContainsFunc(cluster.Brokers, isSeed) {
		return nil
	}
	visiting, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	access, visits := f.transport, make(chan stray, len(cluster.Brokers))
	for _, b := range cluster.Brokers {
		go func() {
			visits <- stray{b.NodeID, HostPort(b.Host, b.Port), visit(visiting, access, b, cluster.ClusterID)}
		}()
	}
	m := &Misdirection{seed: strings.Join(f.Brokers, ",")}
	for range cluster.Brokers {
		var slow net.Error
		switch v := <-visits; {
		case !thorough && (v.err == nil || errors.As(v.err, &slow) && slow.Timeout()), errors.Is(v.err, context.Canceled):
			return nil
		case v.err != nil:
			m.strays = append(m.strays, v)
		}
	}
	if m.strays == nil {
		return nil
	}
	slices.SortFunc(m.strays, func(a, b stray) int { return cmp.Compare(a.id, b.id) })
	m.All = len(m.strays) == len(cluster.Brokers)
	if !m.All {
		if q, err := s.Quorum(ctx); err == nil && q.LeaderID < 0 { // Without a controller, nodes that are down stay listed.
			return nil
		}
	}
	return m
}

// visit returns an error if nothing listens at a broker's advertised address, or a different broker does (KIP-1242). A broker
// that accepts the connection and then fails has another problem than its address.
func visit(ctx context.Context, access clientconfig.Config, b kmsg.MetadataResponseBroker, clusterID *string) error {
	conn, err := access.Dial(ctx, HostPort(b.Host, b.Port))
	if failed := (*net.OpError)(nil); errors.As(err, &failed) && failed.Op == "dial" {
		return err
	} else if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	ask := &kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: ClientID, ClientSoftwareVersion: "1",
		ClusterID: clusterID, NodeID: b.NodeID}
	var head [4 + 4 + 2]byte // The size, the correlation id and the error code.
	if _, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(ClientID)).AppendRequest(nil, ask, 0)); err == nil {
		_, err = io.ReadFull(conn, head[:])
	}
	if err == nil && int16(binary.BigEndian.Uint16(head[8:])) == kerr.RebootstrapRequired.Code {
		return errOtherBroker
	}
	return nil
}

// BlameAddresses adds a misdirection to the error of a command, if there is one that could have caused it.
func (f *Flags) BlameAddresses(parent context.Context, err error) error {
	var refused *kerr.Error
	if err == nil || !f.Connected || base.IsBrokenPipe(err) || errors.Is(err, context.Canceled) || errors.As(err, new(*Misdirection)) ||
		errors.As(err, new(*base.UsageError)) || errors.As(err, &refused) && !IsRetriable(refused) {
		return err
	}
	ctx, cancel := context.WithTimeout(parent, 3*visitTimeout)
	defer cancel()
	client, failed := f.Connect(ctx)
	if failed != nil {
		return err
	}
	defer client.Close()
	switch m := f.FindMisdirection(ctx, f.Session(client), true); {
	case m == nil:
		return err
	case errors.Is(err, base.ErrQuiet):
		return fmt.Errorf("possible cause: %w", m)
	default:
		return fmt.Errorf("%w\npossible cause: %w", err, m)
	}
}
