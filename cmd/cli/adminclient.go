package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/clientconfig"
	"millrace/meta/config"
)

const (
	tokenName        = "MILLRACE_ADMIN_TOKEN" // The broker reads its token from the same variable.
	defaultAdminPort = "9644"
	adminTimeout     = 10 * time.Second
)

// adminClient is a client of a broker's admin HTTP API.
type adminClient struct {
	address, configFile string // Set by flags.
	timeout             time.Duration

	token  string
	config clientconfig.Config
	http   http.Client
}

func (c *adminClient) addFlags(cmd *cobra.Command, timeout time.Duration) {
	f := cmd.Flags()
	f.StringVar(&c.address, "admin", "127.0.0.1:"+defaultAdminPort, "HOST:PORT or URL of the broker's admin endpoint")
	f.StringVar(&c.configFile, "client-config", "",
		"`FILE` of Kafka client properties with TLS and login (default $MILLRACE_CLIENT_CONFIG)")
	f.DurationVar(&c.timeout, "timeout", timeout, "how long the broker may take to answer")
}

// prepare loads the credentials. With TLS, the default host is that of the first bootstrap server, because the certificate is
// valid for that name.
func (c *adminClient) prepare(cmd *cobra.Command, environ []string) (err error) {
	for _, e := range environ {
		if token, ok := strings.CutPrefix(e, tokenName+"="); ok {
			c.token = token
		}
	}
	c.config, err = (&clientFlags{cmd: cmd, configFile: c.configFile}).access(cmd.Context())
	if err != nil {
		return err
	}
	if c.config.User != "" { // a redirect could carry the password to plain HTTP
		c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	if c.config.TLS == nil {
		return nil
	}
	c.http.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.config.TLS}
	if len(c.config.Brokers) > 0 && !cmd.Flags().Changed("admin") {
		c.address = net.JoinHostPort(hostIn(c.config.Brokers[0]), defaultAdminPort)
	}
	return nil
}

func hostIn(address string) string {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	return (&url.URL{Host: address}).Hostname()
}

// base returns the endpoint's base URL. The address may be HOST:PORT or a URL copied from a browser. A password is sent to
// another host unencrypted only if the address explicitly begins with http://.
func (c *adminClient) base() string {
	address, _, _ := strings.Cut(c.address, "#")
	address = strings.TrimRight(address, "/")
	switch {
	case strings.Contains(address, "://"):
		return address
	case c.config.TLS != nil, c.config.User != "" && !config.IsLoopback(hostIn(address)):
		return "https://" + address
	}
	return "http://" + address
}

func (c *adminClient) ask(ctx context.Context, path string, into any) error {
	return c.exchange(ctx, http.MethodGet, path, nil, into)
}

// post loads the credentials, sends change as JSON and decodes the response into into. It serves commands that make a single
// request.
func (c *adminClient) post(cmd *cobra.Command, environ []string, path string, change, into any) error {
	body, err := json.Marshal(change)
	if err = cmp.Or(err, c.prepare(cmd, environ)); err != nil {
		return err
	}
	return c.exchange(cmd.Context(), http.MethodPost, path, body, into)
}

func (c *adminClient) exchange(ctx context.Context, method, path string, body []byte, into any) error {
	var traffic transfers
	ctx, cancel := traffic.WithTimeout(ctx, c.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, c.base()+"/api/"+path, bytes.NewReader(body))
	if err != nil {
		return usagef("--admin %q is not HOST:PORT or http://HOST:PORT", c.address)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.config.User != "" {
		req.SetBasicAuth(c.config.User, string(c.config.Password))
	} else if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil && ctx.Err() == context.Canceled {
		return fmt.Errorf("interrupted before %s answered", c.address)
	}
	if err != nil {
		return c.unreachable(cmp.Or(errors.Unwrap(err), err))
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.TeeReader(io.LimitReader(resp.Body, 64<<20), &traffic))
	if err != nil {
		return fmt.Errorf("admin endpoint %s: %w", c.address, err)
	}
	if resp.StatusCode != http.StatusOK {
		return c.refusal(resp, raw)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("admin endpoint %s: cannot parse the response: %w", c.address, err)
	}
	return nil
}

func (c *adminClient) unreachable(err error) error {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Errorf("admin endpoint %s does not use TLS: "+
			"set https:// in millrace.admin.listen, or accept an unencrypted login with --admin %s",
			c.address, strings.Replace(c.base(), "https", "http", 1))
	}
	hint := cmp.Or(securityHint(err), "is the broker running there, and is --admin its millrace.admin.listen?")
	return fmt.Errorf("no admin endpoint answers at %s: %w; %s", c.address, err, hint)
}

// tooEarlyError is an HTTP 425 response: the request can be retried later.
type tooEarlyError struct{ error }

// notFoundError is an HTTP 404 response, which a release gives for the routes of later ones.
type notFoundError struct{ error }

func (c *adminClient) refusal(resp *http.Response, body []byte) error {
	var told struct{ Error string }
	_ = json.Unmarshal(body, &told) // other servers send no JSON
	switch login := strings.HasPrefix(resp.Header.Get("WWW-Authenticate"), "Basic"); {
	case login && c.config.User == "":
		return fmt.Errorf("admin endpoint %s needs a login: pass --client-config FILE with a user and password, "+
			"or with a certificate that the HTTPS listener accepts", c.address)
	case login:
		return fmt.Errorf("admin endpoint %s: %s: check the credentials in the client config", c.address, told.Error)
	case resp.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("admin endpoint %s asks for a token: "+
			"put the broker's millrace.admin.token into the environment as %s, and use no login", c.address, tokenName)
	case resp.StatusCode == http.StatusMethodNotAllowed:
		return fmt.Errorf("admin endpoint %s is read-only: start that broker with millrace.admin.write=true", c.address)
	case resp.StatusCode == http.StatusConflict && told.Error != "":
		return errors.New(told.Error)
	case resp.StatusCode == http.StatusTooEarly && told.Error != "":
		return tooEarlyError{errors.New(told.Error)}
	case strings.Contains(string(body), "HTTP request to an HTTPS server"):
		return fmt.Errorf("admin endpoint %s uses TLS: pass --client-config FILE, or --admin https://HOST:PORT", c.address)
	}

	err := fmt.Errorf("admin endpoint %s: %s: %s", c.address, resp.Status, cmp.Or(told.Error,
		"is this the admin endpoint of a millrace broker?"))
	if resp.StatusCode == http.StatusNotFound {
		return notFoundError{err}
	}
	return err
}
