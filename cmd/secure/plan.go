// Package secure writes the certificates and settings of a secured broker or cluster into one directory.
package secure

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"millrace/meta/config"
)

const (
	firstAdminPort = 9644
	firstMQTTPort  = 8883
)

// Node is one broker to write files for.
type Node struct {
	Dir   string   // Subdirectory of the node's files; empty for a single broker.
	Names []string // Host names in its certificate; the first is advertised.
	Port  int      // Port for Kafka clients.
	Peer  string   // HOST:PORT; empty for a single broker
	// Neighbours is the number of earlier nodes on the same machine. It keeps their data directories and ports distinct.
	Neighbours int
	MQTT       bool // Whether it listens on MQTTAddresses.
}

func (n Node) address() string { return net.JoinHostPort(n.Names[0], strconv.Itoa(n.Port)) }

// AdminAddress returns the HOST:PORT of the admin page.
func (n Node) AdminAddress() string {
	return net.JoinHostPort(n.Names[0], strconv.Itoa(firstAdminPort+n.Neighbours))
}

// MQTTAddresses returns the HOST:PORT of the mqtts and the wss listener.
func (n Node) MQTTAddresses() (mqtts, wss string) {
	port := firstMQTTPort + 2*n.Neighbours
	return net.JoinHostPort(n.Names[0], strconv.Itoa(port)), net.JoinHostPort(n.Names[0], strconv.Itoa(port+1))
}

// ParseHosts checks names and addresses, and returns their canonical forms.
func ParseHosts(hosts []string) (names []string, _ error) {
	for _, host := range hosts {
		addresses, err := config.ParsePeerAddresses(host)
		if _, _, noPort := net.SplitHostPort(host); err != nil || len(addresses) != 1 || noPort == nil || strings.Contains(host, "/") {
			return nil, fmt.Errorf("%q is not a name or IP address that clients can connect to; the port goes in --port", host)
		}
		name, _, _ := net.SplitHostPort(addresses[0])
		names = append(names, strings.TrimSuffix(name, "."))
	}
	return names, nil
}

// Plan returns the nodes to write files for: a single broker with the given names or, if cluster lists peer addresses, one node
// for each.
func Plan(names, cluster []string, port int) (nodes []Node, _ error) {
	peers, err := config.ParsePeerAddresses(strings.Join(cluster, ","))
	switch {
	case err != nil:
		return nil, fmt.Errorf("--cluster: %w", err)
	case port < 1 || port > 65535-2*len(peers):
		return nil, fmt.Errorf("--port %d is out of range", port)
	case len(cluster) == 0 && len(names) > 0:
		return []Node{{Names: names, Port: port}}, nil
	case len(peers) == 0:
		return nil, errors.New("name the broker with --host NAME, or the nodes with --cluster HOST,HOST,HOST")
	}
	taken, machines := slices.Clone(peers), map[string]int{}
	for i, peer := range peers {
		host, _, _ := net.SplitHostPort(peer)
		n := Node{Dir: fmt.Sprint("node", i+1), Names: append([]string{host}, names...), Port: port, Peer: peer}
		for slices.Contains(taken, n.address()) {
			n.Port++
		}
		if config.IsLoopback(host) {
			host = "localhost"
		}
		n.Neighbours = machines[host]
		machines[host]++
		nodes, taken = append(nodes, n), append(taken, n.address())
	}
	return nodes, nil
}
