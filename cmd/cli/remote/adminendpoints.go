package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/meta/config"
)

// An admin endpoint that was found through a broker is used only after it has named that broker's cluster. Behind a port mapping or
// a tunnel, its address may lead to another cluster, and `mirror promote` would change that one.

// ErrEndpointUntold says that a broker has no way to name its admin endpoint.
var ErrEndpointUntold = errors.New("the broker does not tell where its admin endpoint is: " +
	"it is no millrace, or older than 0.8.0; pass --admin HOST:PORT")

// adminEndpoint is what a node has told about its admin endpoint.
type adminEndpoint struct {
	node       int32
	cluster    string
	brokerHost string // The host at which the node answered.
	listen     string // A URL whose host may be a wildcard, or "" if the endpoint is off.
}

// askEndpoint asks one broker, at the given host.
func askEndpoint(ctx context.Context, s *Session, broker kmsg.Requestor, host string) (adminEndpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(adminapi.TagAdminEndpoint, nil)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return adminEndpoint{}, fmt.Errorf("ask %s for its admin endpoint: %w", escape.Label(host), err)
	}

	var told map[int32]string
	resp.UnknownTags.Each(func(tag uint32, text []byte) {
		if tag == adminapi.TagAdminEndpoint {
			_ = json.Unmarshal(text, &told) // Another implementation may use this tag for something else.
		}
	})
	for node, listen := range told {
		return adminEndpoint{node: node, cluster: resp.ClusterID, brokerHost: host, listen: listen}, nil
	}
	return adminEndpoint{}, ErrEndpointUntold
}

// seedEndpoint asks the first of the named brokers that answers.
func (f *Flags) seedEndpoint(ctx context.Context, s *Session) (e adminEndpoint, err error) {
	for i, seed := range s.Raw.SeedBrokers() {
		host, _, _ := net.SplitHostPort(withDefaultPort(f.Brokers[i]))
		if e, err = askEndpoint(ctx, s, seed, host); err == nil {
			break
		}
	}
	return e, err
}

// address returns the endpoint's address for AdminClient, or why this host cannot reach it. isLocal reports whether a host is this
// one.
func (e adminEndpoint) address(isLocal func(host string) bool) (string, error) {
	if e.listen == "" {
		return "", fmt.Errorf("node %d has no admin endpoint: start it with millrace.admin.listen=127.0.0.1:%s", e.node, DefaultAdminPort)
	}
	u, err := url.Parse(e.listen)
	if err != nil || u.Port() == "" {
		return "", ErrEndpointUntold
	}

	host, port := u.Hostname(), u.Port()
	switch ip, _ := netip.ParseAddr(host); {
	case host == "" || ip.IsUnspecified():
		host = e.brokerHost
	case config.IsLoopback(host) && !isLocal(e.brokerHost):
		return "", fmt.Errorf("the admin endpoint of node %d listens only on %s of its own host: run the command on %s, "+
			"or forward the port with `ssh -L %s:%s %s` and pass --admin 127.0.0.1:%s, or start the node with "+
			"millrace.admin.listen=0.0.0.0:%s and millrace.admin.token and pass its address as --admin",
			e.node, u.Host, escape.Label(e.brokerHost), port, u.Host, escape.Word(e.brokerHost), port, port)
	case u.Scheme == "https" && host == "127.0.0.1" && e.brokerHost == "localhost":
		host = e.brokerHost // The certificate is valid for the name under which clients reach the broker.
	}

	address := net.JoinHostPort(host, port)
	if u.Scheme == "http" && !config.IsLoopback(host) {
		return address, nil // A broker's http:// must not let a credential leave this host unencrypted; see aimAt and BaseURL.
	}
	return u.Scheme + "://" + address, nil
}

// isThisHost reports whether a name or an address belongs to this host.
func isThisHost(ctx context.Context, host string) bool {
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // A name that does not resolve has none.
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	})
}

func (e adminEndpoint) addressFromHere(ctx context.Context) (string, error) {
	return e.address(func(host string) bool { return isThisHost(ctx, host) })
}

// findEndpoint returns the endpoint of the named broker, or that of another node if the broker's is off or out of reach. If there
// is no such node, it returns the broker's.
func (f *Flags) findEndpoint(ctx context.Context) (adminEndpoint, error) {
	client, err := f.Connect(ctx)
	if err != nil {
		return adminEndpoint{}, fmt.Errorf("%w; --admin HOST:PORT reaches the admin endpoint without asking a broker", err)
	}
	defer client.Close()
	s := f.Session(client)
	named, err := f.seedEndpoint(ctx, s)
	if err != nil {
		return named, err
	}
	if _, err := named.addressFromHere(ctx); err == nil {
		return named, nil
	}

	others, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	cluster, err := s.Brokers(others)
	if err != nil {
		return named, nil
	}
	for _, b := range cluster.Brokers {
		if b.NodeID == named.node {
			continue
		}
		e, err := askEndpoint(others, s, client.Broker(int(b.NodeID)), b.Host)
		if err == nil {
			_, err = e.addressFromHere(ctx)
		}
		if err == nil && e.cluster == named.cluster {
			return e, nil
		}
	}
	return named, nil
}

// locate sets Address to the admin endpoint of the cluster that the flags name. Without --broker, the Address that it has on entry
// remains in use where no other is found.
func (c *AdminClient) locate(ctx context.Context, f *Flags) error {
	fallback := c.Address
	fallsBack := c.FallsBack || !f.Given("broker")
	if !f.Given("broker") && len(c.Config.Brokers) == 0 && c.listens(ctx) {
		return nil // No cluster is named, so the default address has it.
	}
	if fallsBack {
		f.Timeout = min(f.Timeout, AdminTimeout) // The endpoint must stay usable while the broker accepts no connections.
	}

	e, err := f.findEndpoint(ctx)
	switch {
	case err != nil && !fallsBack:
		return err
	case err != nil && c.listens(ctx):
		if len(c.Config.Brokers) > 0 && !errors.Is(err, ErrEndpointUntold) {
			escape.Fprintf(f.Cmd.ErrOrStderr(), "millrace: warning: no broker of the client config answers, so %s is asked\n", fallback)
		}
		return nil
	case err != nil:
		return fmt.Errorf("no admin endpoint answers at %s, and %w", fallback, err)
	}

	err = c.aimAt(ctx, e)
	if err != nil && fallsBack {
		c.Address = fallback // A tunnel or a TLS proxy may listen there.
		if c.belongsTo(ctx, e.cluster) == nil {
			return nil
		}
	}
	return err
}

// listens reports whether anything may listen at Address. Other faults are left to the command's own request.
func (c *AdminClient) listens(ctx context.Context) bool {
	return !errors.Is(c.Ask(ctx, "overview", new(struct{})), syscall.ECONNREFUSED)
}

// aimAt sets Address to a node's endpoint, and checks that it answers.
func (c *AdminClient) aimAt(ctx context.Context, e adminEndpoint) (err error) {
	c.Address, err = e.addressFromHere(ctx)
	if err != nil {
		return err
	}
	if c.Token != "" && !strings.Contains(c.Address, "://") { // Only --admin sends it to another host unencrypted.
		c.Address = "https://" + c.Address
	}

	err = c.belongsTo(ctx, e.cluster)
	if silent, ok := errors.AsType[*net.OpError](err); (ok && silent.Op == "dial") || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the admin endpoint of node %d listens on %s, but does not answer at %s (%s): "+
			"open or forward that port, or pass the address that leads there as --admin HOST:PORT",
			e.node, escape.Label(e.listen), escape.Label(c.Address), base.Brief(errors.Unwrap(err)))
	}
	return err
}

// belongsTo returns an error unless the endpoint answers for the given cluster.
func (c *AdminClient) belongsTo(ctx context.Context, cluster string) error {
	var overview struct {
		ClusterID string `json:"cluster_id"`
	}
	if err := c.Ask(ctx, "overview", &overview); err != nil {
		return err
	}
	if overview.ClusterID != cluster {
		return fmt.Errorf("the admin endpoint at %s belongs to cluster %s, but the broker to %s: "+
			"pass the address that leads to the broker's endpoint as --admin HOST:PORT",
			escape.Label(c.Address), escape.Label(cmp.Or(overview.ClusterID, "(none)")), escape.Label(cluster))
	}
	return nil
}

// AdminAt returns a client of the admin endpoint at an address. access is the result of Access.
func (f *Flags) AdminAt(ctx context.Context, access clientconfig.Config, address string) *AdminClient {
	admin := &AdminClient{Address: address, Timeout: f.Timeout}
	admin.useCredentials(access, f.credential(ctx, TokenVariable))
	return admin
}

// FindAdmins returns clients of the admin endpoints of all running nodes, each of which has answered.
func (f *Flags) FindAdmins(ctx context.Context) (admins []*AdminClient, _ error) {
	client, err := f.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	s := f.Session(client)
	cluster, err := s.Brokers(ctx)
	if err != nil {
		return nil, err
	}

	for _, b := range cluster.Brokers {
		admin := f.AdminAt(ctx, f.transport, "")
		e, err := askEndpoint(ctx, s, client.Broker(int(b.NodeID)), b.Host)
		if err == nil {
			err = admin.aimAt(ctx, e)
			admin.HTTP.CloseIdleConnections()
		}
		if err != nil {
			return nil, err
		}
		admins = append(admins, admin)
	}
	return admins, nil
}

// withDefaultPort adds Kafka's port to an address that has none.
func withDefaultPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), "9092")
	}
	return address
}
