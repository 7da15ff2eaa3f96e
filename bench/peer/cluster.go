package peer

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// seat holds a node's identity and ports.
type seat struct {
	id, port, peerPort int
	clusterID          string
	adminPort          int // Used by millrace only.
	tlsPort, mqttPort  int // 0 if there is no such listener.
	// The peer addresses and directory IDs of all nodes, ordered by node ID; nil for a single broker.
	peers, directoryIDs []string
	detour              *Detour
	peerProtocol        string
}

// Detour names the IP address on which nodes listen for each other, and another that leads there.
type Detour struct{ Listen, Dial string }

func address(ip string, port int) string { return ip + ":" + strconv.Itoa(port) }

func loopback(port int) string { return address("127.0.0.1", port) }

// Cluster prepares nodes with the ids 1 to count in directories of those names below dir, ready for Launch. One
// node is an ordinary single broker. The spec must be Owned.
func (s *Spec) Cluster(ctx context.Context, dir string, count int) ([]*Process, error) {
	ports, err := freePorts(3 * count)
	if err != nil {
		return nil, err
	}
	if s.PeerProtocol == SSL {
		if _, err := writeKeystore(dir); err != nil {
			return nil, err
		}
	}

	at := seat{clusterID: clusterID(), detour: s.Detour, peerProtocol: s.PeerProtocol}
	peerIP := "127.0.0.1"
	if s.Detour != nil {
		peerIP = s.Detour.Dial
	}
	if count > 1 {
		for _, port := range ports[count : 2*count-s.LateNodes] {
			at.peers, at.directoryIDs = append(at.peers, address(peerIP, port)), append(at.directoryIDs, clusterID())
		}
	}
	var nodes []*Process
	for i := range count {
		at.id, at.port, at.peerPort, at.adminPort = i+1, ports[i], ports[count+i], ports[2*count+i]
		p := &Process{spec: s, dir: filepath.Join(dir, strconv.Itoa(at.id)), Address: loopback(at.port), Admin: s.admin(at)}
		if err := os.MkdirAll(p.dir, 0o755); err != nil {
			return nil, err
		}
		p.argv, err = s.prepare(ctx, p.dir, at)
		if err != nil {
			return nil, fmt.Errorf("prepare node %d of %s: %w", at.id, s.Name, err)
		}
		if s.Racks != "" {
			p.argv = append(p.argv, "--set", "broker.rack="+s.Racks[i:i+1])
		}
		nodes = append(nodes, p)
	}
	return nodes, nil
}

// Confine makes a node that is not launched yet join a cgroup, through its file cgroup.procs. A JVM gets a quarter of the memory as its
// heap, which leaves the rest to the page cache.
func (p *Process) Confine(procs string, memoryBytes int64) {
	for i, arg := range p.argv {
		if strings.HasPrefix(arg, "-Xms") || strings.HasPrefix(arg, "-Xmx") {
			p.argv[i] = fmt.Sprint(arg[:4], memoryBytes/4)
		}
	}
	p.argv = append([]string{"/bin/sh", "-c", `echo $$ >"$0" && exec "$@"`, procs}, p.argv...)
}
