// Package broker runs the broker under test as a process, for the tests with third-party clients.
package broker

import (
	"bufio"
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"millrace/internal/launch"
)

const readyWithin = time.Minute

// Process is a broker on fixed loopback ports and a directory that outlives it.
type Process struct {
	Addr string // host:port of its Kafka listener

	binary, dir, admin string
	settings           []string
	child              *launch.Process
}

// New prepares a broker of the given binary in dir; settings are KEY=VALUE. An empty addr takes a free port.
func New(binary, dir, addr string, settings ...string) (*Process, error) {
	addrs, err := launch.FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	return &Process{Addr: cmp.Or(addr, addrs[0]), admin: addrs[1], binary: binary, dir: dir, settings: settings}, nil
}

// Start runs the broker and returns when it is ready.
func (p *Process) Start() error {
	dataDir := filepath.Join(p.dir, "data")
	if err := os.MkdirAll(dataDir, 0o755); err != nil {
		return err
	}
	argv := append([]string{p.binary, "serve"}, launch.ServeFlags(dataDir, p.Addr, p.admin, p.settings)...)
	child, err := launch.Start(launch.Options{Argv: argv, LogFile: p.LogFile()})
	if err != nil {
		return fmt.Errorf("start %s: %w", p.binary, err)
	}
	p.child = child
	if err := child.AwaitReadyz(p.admin, readyWithin); err != nil {
		return fmt.Errorf("%w:\n%s", err, launch.LogTail(p.LogFile(), 2000))
	}
	return nil
}

// Metric returns the value of a metric without labels; token is millrace.admin.token.
func (p *Process) Metric(name, token string) (float64, error) {
	client := http.Client{Timeout: readyWithin, Transport: &http.Transport{DisableKeepAlives: true}}
	req, err := http.NewRequest(http.MethodGet, "http://"+p.admin+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("the broker reports no metric %s (%s)", name, resp.Status)
}

// AdminAddr returns host:port of the admin endpoint.
func (p *Process) AdminAddr() string { return p.admin }

// LogFile returns the path of the broker's log.
func (p *Process) LogFile() string { return filepath.Join(p.dir, "broker.log") }

// Kill sends SIGKILL and waits for the broker to exit.
func (p *Process) Kill() { p.child.Kill() }

// Stop sends SIGTERM and waits for the broker to exit. A status other than 0 is an error.
func (p *Process) Stop() error { return p.child.Stop(readyWithin) }
