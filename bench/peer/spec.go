package peer

import (
	"context"
	"fmt"
	"math"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"millrace/bench/wire"
)

// Program is the kind of a broker.
type Program int

// The program of a broker that is already running is unknown.
const (
	ProgramUnknown Program = iota
	ProgramMillrace
	ProgramKafka
	ProgramMosquitto
)

// These are the values of Spec.PeerProtocol.
const (
	Plaintext = "PLAINTEXT"
	SSL       = "SSL"
)

// Spec is a broker that can be started as often as needed.
type Spec struct {
	Name    string // for tables: "millrace", "kafka"
	Program Program
	Version string
	Java    string // The release of the JVM that runs it, if any.
	// Configuration lists the settings that the broker was given. All others have their defaults.
	Configuration string
	// Command is the command line, with DIR and PORT as placeholders.
	Command string
	// Dialer and Seeds say how a broker that is already running is reached, beside its address.
	Dialer wire.Dialer
	Seeds  []string
	// PeerPIDs are the processes of its cluster beside the first.
	PeerPIDs []int
	// Detour, if set, is the way by which the nodes of a cluster reach each other. Clients do not take it.
	Detour *Detour

	// PeerProtocol, if set, gives the nodes of a Cluster of Kafka a listener for each other: Plaintext or SSL.
	PeerProtocol string `json:"-"`

	// These shape a Cluster of millrace.
	Racks     string `json:"-"` // a letter for each node, or empty
	HasSecret bool   `json:"-"` // StartNodes gives them a cluster secret, with which they encrypt their links.
	LateNodes int    `json:"-"` // The last nodes join the cluster that the others have founded.

	lacks    []wire.Protocol
	hasAdmin bool
	fixed    *fixed // Set for an external broker.
	// prepare sets up a fresh directory and returns the command line.
	prepare func(ctx context.Context, dir string, at seat) (argv []string, err error)
}

// fixed identifies an external broker, one that is already running.
type fixed struct {
	address string
	pid     int
}

// Owned reports whether this package starts the broker, and can therefore pin, stop and restart it.
func (s *Spec) Owned() bool { return s.fixed == nil }

// Speaks reports whether the broker may have a listener for the protocol.
func (s *Spec) Speaks(p wire.Protocol) bool { return !slices.Contains(s.lacks, p) }

func (s *Spec) admin(at seat) string {
	if !s.hasAdmin {
		return ""
	}
	return loopback(at.adminPort)
}

// Running returns the spec of a broker or cluster that is already running. Without pids, its resource usage is not measured.
func Running(address string, pids ...int) *Spec {
	s := &Spec{Name: address, Version: VersionUnknown, Configuration: "of a broker that was running already",
		Command: "(not started here)", fixed: &fixed{address: address}}
	if len(pids) > 0 {
		s.fixed.pid, s.PeerPIDs = pids[0], pids[1:]
	}
	return s
}

// AcksFsync is the setting and topic config by which millrace fsyncs for acks=all where only one replica is in sync.
const AcksFsync = "millrace.acks.fsync"

// FromPageCache returns settings by which millrace acknowledges from the page cache even with one replica, as Kafka and Mosquitto do,
// followed by others, which may override them.
func FromPageCache(others ...string) []string {
	return append([]string{AcksFsync + "=false"}, others...)
}

// FromPageCacheOf is FromPageCache for a binary of any release. One that refuses AcksFsync takes any flush interval to mean the same.
func FromPageCacheOf(ctx context.Context, binary string, others ...string) []string {
	if exec.CommandContext(ctx, binary, "serve", "--print-config", "--set", AcksFsync+"=false").Run() == nil {
		return FromPageCache(others...)
	}
	return append([]string{"log.flush.interval.messages=" + strconv.Itoa(math.MaxInt64)}, others...)
}

// Millrace returns the spec of a millrace broker, which runs as `binary serve` with the given KEY=VALUE settings. Unless they
// include log.dirs, its data is below the directory given to Start.
func Millrace(name, binary, version string, settings []string) *Spec {
	arguments := func(dir, port, adminPort string) []string {
		argv := []string{binary, "serve", "--listen", "127.0.0.1:" + port,
			"--set", "millrace.admin.listen=127.0.0.1:" + adminPort, "--set", "millrace.log.format=text"}
		if !slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, "log.dirs=") }) {
			argv = append(argv, "--data-dir", filepath.Join(dir, "data"))
		}
		for _, s := range settings {
			argv = append(argv, "--set", s)
		}
		return argv
	}
	common := []string{"millrace.admin.listen=127.0.0.1:PORT", "millrace.log.format=text"}
	return &Spec{
		Name: name, Program: ProgramMillrace, Version: version,
		Configuration: strings.Join(slices.Concat(common, settings), "\n"),
		Command:       strings.Join(arguments("DIR", "PORT", "PORT"), " "),
		hasAdmin: !slices.ContainsFunc(settings, func(s string) bool {
			return strings.HasPrefix(s, "millrace.admin.") && !strings.HasPrefix(s, "millrace.admin.write=")
		}),
		prepare: func(_ context.Context, dir string, at seat) ([]string, error) {
			argv := arguments(dir, strconv.Itoa(at.port), strconv.Itoa(at.adminPort))
			if at.tlsPort != 0 {
				argv = slices.Delete(argv, 2, 4) // --listen
			}
			for _, s := range at.tlsSettings(dir, "") {
				argv = append(argv, "--set", s)
			}
			if at.mqttPort != 0 {
				argv = append(argv, "--mqtt", loopback(at.mqttPort))
			}
			if d := at.detour; d != nil {
				argv = slices.Delete(argv, 2, 4) // --listen
				argv = append(argv, "--node-id", strconv.Itoa(at.id), "--cluster", strings.Join(at.peers, ","),
					"--set", "listeners=PLAINTEXT://"+address("0.0.0.0", at.port)+",PEER://"+address(d.Listen, at.peerPort),
					"--set", "advertised.listeners=PLAINTEXT://"+address(d.Listen, at.port)+",PEER://"+address(d.Dial, at.peerPort))
			} else if at.peers != nil {
				argv = append(argv, "--node-id", strconv.Itoa(at.id), "--peer-listen", loopback(at.peerPort),
					"--cluster", strings.Join(at.peers, ","))
			}
			return argv, nil
		},
	}
}

// freePorts returns loopback ports that were free a moment ago. Unlike launch.FreeAddrs it holds no reservation, which would
// accumulate over the many starts of a comparison.
func freePorts(n int) ([]int, error) {
	ports := make([]int, n)
	for i := range ports {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer l.Close()
		ports[i] = l.Addr().(*net.TCPAddr).Port
	}
	return ports, nil
}

// VersionUnknown is the version of a broker that is already running.
const VersionUnknown = "unknown"
