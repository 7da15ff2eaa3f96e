package launch

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// ServeFlags returns the flags of `millrace serve` for a data directory, a Kafka address, an admin address and settings of the
// form KEY=VALUE. A setting takes the place of the corresponding argument.
func ServeFlags(dataDir, addr, adminAddr string, settings []string) (flags []string) {
	addUnlessSet := func(key, flag, value string) {
		if !slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, key+"=") && s != key+"=" }) {
			flags = append(flags, flag, value)
		}
	}
	addUnlessSet("millrace.admin.listen", "--set", "millrace.admin.listen="+adminAddr)
	addUnlessSet("log.dirs", "--data-dir", dataDir)
	addUnlessSet("listeners", "--listen", addr)
	for _, setting := range settings {
		flags = append(flags, "--set", setting)
	}
	return flags
}

// Ready reports whether the millrace broker with this admin address answers /readyz with 200.
func Ready(adminAddr string) bool {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + adminAddr + "/readyz")
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// AwaitReadyz waits until a millrace broker is Ready. After the timeout it kills the process.
func (p *Process) AwaitReadyz(adminAddr string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, fmt.Errorf("the broker was not ready within %v", timeout))
	defer cancel()
	err := p.AwaitReady(ctx, 50*time.Millisecond, func() bool { return Ready(adminAddr) })
	if err != nil {
		p.Kill()
	}
	return err
}
