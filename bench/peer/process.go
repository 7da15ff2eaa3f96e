package peer

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"millrace/bench/wire"
	"millrace/internal/launch"
	"millrace/perf"
)

const (
	startTries = 3
	startMax   = 10 * time.Minute // recovering much data takes some brokers long
	stopGrace  = 20 * time.Second // between SIGTERM and SIGKILL
	pollEvery  = 2 * time.Millisecond
	askTimeout = 5 * time.Second
	logEndMax  = 3000 // How much of a broker's log an error includes, in bytes.
)

// Process is a running broker. Its methods are called from one goroutine.
type Process struct {
	Address string // HOST:PORT
	Admin   string // HOST:PORT of millrace's admin endpoint; "" for other brokers
	PID     int    // 0: unknown
	Began   time.Time
	// Ready is the time from the start of the process to its first response, or 0 for an external broker.
	Ready time.Duration
	Roots *x509.CertPool // trusts its TLS listener; nil without one

	spec  *Spec
	seat  seat
	dir   string
	argv  []string
	cpus  []int
	child *launch.Process // Nil for an external broker, and before the first Launch.
}

// Start runs the broker in an empty directory, which the caller creates and removes. It pins the broker to cpus unless that is
// nil, opens listeners for the protocols, and returns once the broker responds.
func (s *Spec) Start(ctx context.Context, dir string, cpus []int, protocols ...wire.Protocol) (*Process, error) {
	if s.fixed != nil {
		p := &Process{spec: s, Address: s.fixed.address, PID: s.fixed.pid}
		return p, s.reach(ctx, protocols)
	}
	for try := 1; ; try++ {
		ports, err := freePorts(5)
		if err != nil {
			return nil, err
		}
		home := filepath.Join(dir, "start-"+strconv.Itoa(try))
		if err := os.Mkdir(home, 0o755); err != nil {
			return nil, err
		}
		p := &Process{spec: s, dir: home, cpus: cpus, Address: loopback(ports[0])}
		p.seat = seat{id: 1, port: ports[0], peerPort: ports[1], adminPort: ports[4], clusterID: clusterID()}
		p.Admin = s.admin(p.seat)
		if slices.Contains(protocols, wire.MQTT) {
			p.seat.mqttPort = ports[2]
		}
		if slices.Contains(protocols, wire.KafkaTLS) {
			p.seat.tlsPort = ports[3]
			p.Roots, err = writeKeystore(home)
			if err != nil {
				return nil, err
			}
		}
		p.argv, err = s.prepare(ctx, home, p.seat)
		if err == nil {
			err = p.Launch(ctx)
			if err == nil {
				err = p.AwaitReady(ctx)
			}
		}
		if err == nil {
			return p, nil
		}
		p.Kill()
		// A port that was free a moment ago may be taken by now.
		if try == startTries || !strings.Contains(strings.ToLower(err.Error()), "address already in use") {
			return nil, fmt.Errorf("start %s: %w", s.Name, err)
		}
	}
}

func (s *Spec) reach(ctx context.Context, protocols []wire.Protocol) error {
	if len(protocols) > 0 && protocols[0] != wire.Kafka || len(s.Seeds) > 0 || s.Dialer.TLS != nil || s.Dialer.SASL != nil {
		return nil // the workload reports it
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if err := ask(ctx, s.fixed.address); err != nil {
		return fmt.Errorf("no broker answers at %s: %w", s.fixed.address, err)
	}
	return nil
}

// Launch starts the process on its directory, and may be called again after Kill. It does not wait for it to be ready.
func (p *Process) Launch(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	// The tests of the command line run their own binary as the broker, which needs a MILLRACE_TEST_ variable.
	options := launch.Options{Argv: p.argv, LogFile: p.logFile(), KeepEnv: "MILLRACE_TEST_", OwnGroup: true, OwnThread: true}
	if p.cpus != nil {
		options.SetUpThread = func() error { return perf.SetThreadAffinity(p.cpus) }
	}
	p.Began = time.Now()
	child, err := launch.Start(options)
	if err != nil {
		return err
	}
	p.child, p.PID = child, child.PID()
	return nil
}

// AwaitReady waits until the broker answers and sets Ready.
func (p *Process) AwaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startMax, fmt.Errorf("the broker did not answer within %v", startMax))
	defer cancel()
	if err := p.child.AwaitReady(ctx, pollEvery, func() bool { return p.ask(ctx) == nil }); err != nil {
		return p.Blame(err)
	}
	p.Ready = time.Since(p.Began)
	return nil
}

// AddressOf returns the listener for a protocol that Start was given.
func (p *Process) AddressOf(protocol wire.Protocol) string {
	if port := map[wire.Protocol]int{wire.KafkaTLS: p.seat.tlsPort, wire.MQTT: p.seat.mqttPort}[protocol]; port != 0 {
		return loopback(port)
	}
	return p.Address
}

func (p *Process) ask(ctx context.Context) error {
	if p.seat.mqttPort == 0 {
		return ask(ctx, p.Address)
	}
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	_, err := wire.DialMQTT(ctx, p.AddressOf(wire.MQTT), "ready")
	return err
}

// ask checks that a broker responds to ApiVersions.
func ask(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := wire.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Write(wire.AppendApiVersions(nil)); err != nil {
		return err
	}
	_, err = conn.Read()
	return err
}

// Alive reports whether the process is running. An external broker is assumed to be.
func (p *Process) Alive() bool {
	if p.child == nil {
		return !p.spec.Owned()
	}
	return p.child.Alive()
}

// Stop sends SIGTERM to a broker that was started here, and SIGKILL after stopGrace.
func (p *Process) Stop() {
	if p != nil && p.child != nil {
		_ = p.child.Stop(stopGrace) // The exit status does not affect a measurement.
	}
}

// Kill sends SIGKILL to a broker that was started here, and waits for it to exit.
func (p *Process) Kill() {
	if p != nil && p.child != nil {
		p.child.Kill()
	}
}

// Signal sends a signal to a broker that was started.
func (p *Process) Signal(signal syscall.Signal) error { return p.child.Signal(signal) }

// Blame appends the tail of the broker's log to an error. It drops the error's type on purpose: a failure of a started broker
// is never a usage error, even if the broker's exit has not been noticed yet.
func (p *Process) Blame(err error) error {
	text := err.Error()
	if end := p.LogEnd(); end != "" {
		text += fmt.Sprintf("\nthe end of %s's log:\n%s", p.spec.Name, end)
	}
	return errors.New(text)
}

// LogEnd returns the tail of the broker's log, or "" for an external broker.
func (p *Process) LogEnd() string {
	if p.dir == "" {
		return ""
	}
	return launch.LogTail(p.logFile(), logEndMax)
}

func (p *Process) logFile() string { return filepath.Join(p.dir, "broker.log") }
