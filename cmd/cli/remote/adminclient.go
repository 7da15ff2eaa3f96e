package remote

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

	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/meta/config"
)

const (
	TokenVariable    = "MILLRACE_ADMIN_TOKEN" // The broker reads its token from the same variable.
	DefaultAdminPort = "9644"
	AdminTimeout     = 10 * time.Second
)

// AdminClient is a client of a broker's admin HTTP API.
type AdminClient struct {
	Address, ConfigFile string // Set by flags.
	Brokers             []string
	Timeout             time.Duration
	FallsBack           bool // The default address is tried even with --broker, if that leads to no endpoint.

	Token  string
	Config clientconfig.Config
	HTTP   http.Client

	prepared bool
}

// AddFlags gives cmd the flags --broker, --admin, --client-config and --timeout.
func (c *AdminClient) AddFlags(cmd *cobra.Command, timeout time.Duration) {
	f := cmd.Flags()
	f.StringSliceVarP(&c.Brokers, "broker", "b", nil, "HOST:PORT of any broker, which tells where its admin endpoint is; repeatable")
	f.StringVar(&c.Address, "admin", "127.0.0.1:"+DefaultAdminPort, "HOST:PORT or URL of the admin endpoint, in place of asking a broker")
	f.StringVar(&c.ConfigFile, "client-config", "", ClientConfigUsage)
	f.DurationVar(&c.Timeout, "timeout", timeout, "how long the broker may take to answer")
}

// Prepare loads the credentials and, unless --admin is given, asks a broker where its admin endpoint is. It does nothing once it has
// succeeded.
func (c *AdminClient) Prepare(cmd *cobra.Command, environ []string) error {
	if c.prepared {
		return nil
	}
	kafka := &Flags{Cmd: cmd, ConfigFile: c.ConfigFile, Brokers: []string{defaultBroker}, Timeout: c.Timeout}
	if kafka.Given("broker") {
		kafka.Brokers = c.Brokers
	}
	access, err := kafka.Access(cmd.Context())
	if err != nil {
		return err
	}
	if _, err := kafka.Seeds(); err != nil {
		return err
	}
	c.useCredentials(access, kafka.credential(context.WithValue(cmd.Context(), base.EnvironKey{}, environ), TokenVariable))

	if !kafka.Given("admin") {
		if access.TLS != nil && len(access.Brokers) > 0 { // The certificate is valid for the name of a bootstrap server.
			c.Address = net.JoinHostPort(hostIn(access.Brokers[0]), DefaultAdminPort)
		}
		err = c.locate(cmd.Context(), kafka)
	}
	c.prepared = err == nil
	return err
}

func (c *AdminClient) useCredentials(access clientconfig.Config, token string) {
	c.Token = token
	c.Config = access
	c.HTTP.CheckRedirect = c.checkRedirect
	if access.TLS != nil {
		c.HTTP.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: access.TLS}
	}
}

// checkRedirect refuses a redirect that could carry a credential to plain HTTP.
func (c *AdminClient) checkRedirect(next *http.Request, via []*http.Request) error {
	const redirectsMax = 10
	dropsTLS := via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https"
	if c.Config.User != "" || (c.Token != "" && dropsTLS) || len(via) >= redirectsMax {
		return http.ErrUseLastResponse
	}
	return nil
}

func hostIn(address string) string {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	return (&url.URL{Host: address}).Hostname()
}

// BaseURL returns the endpoint's base URL. The address may be HOST:PORT or a URL copied from a browser. A password is sent to
// another host unencrypted only if the address explicitly begins with http://.
func (c *AdminClient) BaseURL() string {
	address, _, _ := strings.Cut(c.Address, "#")
	address = strings.TrimRight(address, "/")
	switch {
	case strings.Contains(address, "://"):
		return address
	case c.Config.TLS != nil, c.Config.User != "" && !config.IsLoopback(hostIn(address)):
		return "https://" + address
	}
	return "http://" + address
}

// Ask gets a path below /api/ and decodes its JSON. Prepare must have been called.
func (c *AdminClient) Ask(ctx context.Context, path string, into any) error {
	return c.exchange(ctx, http.MethodGet, path, nil, into)
}

// Post calls Prepare, sends change as JSON and decodes the response into into.
func (c *AdminClient) Post(cmd *cobra.Command, environ []string, path string, change, into any) error {
	body, err := json.Marshal(change)
	if err = cmp.Or(err, c.Prepare(cmd, environ)); err != nil {
		return err
	}
	return c.exchange(cmd.Context(), http.MethodPost, path, body, into)
}

func (c *AdminClient) exchange(ctx context.Context, method, path string, body []byte, into any) error {
	var traffic Transfers
	ctx, cancel := traffic.WithTimeout(ctx, c.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, c.BaseURL()+"/api/"+path, bytes.NewReader(body))
	if err != nil {
		return base.Usagef("--admin %q is not HOST:PORT or http://HOST:PORT", c.Address)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.Config.User != "" {
		req.SetBasicAuth(c.Config.User, string(c.Config.Password))
	} else if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	resp, err := c.HTTP.Do(req)
	if err != nil && ctx.Err() == context.Canceled {
		return fmt.Errorf("interrupted before %s answered", c.Address)
	}
	if err != nil {
		return c.unreachable(cmp.Or(errors.Unwrap(err), err))
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.TeeReader(io.LimitReader(resp.Body, 64<<20), &traffic))
	if err != nil {
		return fmt.Errorf("admin endpoint %s: %w", c.Address, err)
	}
	if resp.StatusCode != http.StatusOK {
		return c.refusal(resp, raw)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("admin endpoint %s: cannot parse the response: %w", c.Address, err)
	}
	return nil
}

func (c *AdminClient) unreachable(err error) error {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Errorf("admin endpoint %s does not use TLS: "+
			"set https:// in millrace.admin.listen, or accept an unencrypted login with --admin %s",
			c.Address, strings.Replace(c.BaseURL(), "https", "http", 1))
	}
	hint := cmp.Or(SecurityHint(err), "is the broker running there, and is this its millrace.admin.listen? "+
		"--broker HOST:PORT, without --admin, asks a broker for the address")
	return fmt.Errorf("no admin endpoint answers at %s: %w; %s", c.Address, err, hint)
}

// TooEarlyError is an HTTP 425 response: the request can be retried later.
type TooEarlyError struct{ error }

// NotFoundError is an HTTP 404 response, which a release gives for the routes of later ones.
type NotFoundError struct{ error }

func (c *AdminClient) refusal(resp *http.Response, body []byte) error {
	var told struct{ Error string }
	_ = json.Unmarshal(body, &told) // other servers send no JSON
	switch login := strings.HasPrefix(resp.Header.Get("WWW-Authenticate"), "Basic"); {
	case login && c.Config.User == "":
		return fmt.Errorf("admin endpoint %s needs a login: pass --client-config FILE with a user and password, "+
			"or with a certificate that the HTTPS listener accepts", c.Address)
	case login:
		return fmt.Errorf("admin endpoint %s: %s: check the credentials in the client config", c.Address, told.Error)
	case resp.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("admin endpoint %s asks for a token: "+
			"put the broker's millrace.admin.token into the environment as %s, and use no login", c.Address, TokenVariable)
	case resp.StatusCode == http.StatusMethodNotAllowed:
		return fmt.Errorf("admin endpoint %s is read-only: start that broker with millrace.admin.write=true", c.Address)
	case resp.StatusCode == http.StatusConflict && told.Error != "":
		return errors.New(told.Error)
	case resp.StatusCode == http.StatusTooEarly && told.Error != "":
		return TooEarlyError{errors.New(told.Error)}
	case resp.StatusCode == http.StatusBadRequest && told.Error == "" && bytes.Contains(body, []byte("HTTPS")):
		return fmt.Errorf("admin endpoint %s uses TLS: pass --client-config FILE with the CA and a login, "+
			"such as the admin.properties of `millrace secure`, or --admin https://HOST:PORT", c.Address)
	}

	err := fmt.Errorf("admin endpoint %s: %s: %s", c.Address, resp.Status, cmp.Or(told.Error,
		"is this the admin endpoint of a millrace broker?"))
	if resp.StatusCode == http.StatusNotFound {
		return NotFoundError{err}
	}
	return err
}

// Metrics returns up to bytesMax bytes of /metrics. It prefers the token to the login, which must be a super user's.
func (c *AdminClient) Metrics(ctx context.Context, bytesMax int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(c.BaseURL(), "/metrics")+"/metrics", nil)
	if err != nil {
		return nil, base.Usagef("--admin %q is not HOST:PORT or http://HOST:PORT", c.Address)
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	} else if c.Config.User != "" {
		req.SetBasicAuth(c.Config.User, string(c.Config.Password))
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, c.unreachable(cmp.Or(errors.Unwrap(err), err))
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, bytesMax))
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, c.refusal(resp, text)
	}
	return text, err
}
