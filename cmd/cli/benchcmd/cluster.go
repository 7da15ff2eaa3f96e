package benchcmd

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/bench"
	"millrace/bench/wire"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/diagnosecmd"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/perf/diagnosis"
)

const adminsUsage = "HOST:PORT of each millrace node's admin endpoint, separated by commas; by default the brokers are asked"

// clusterFlags say how a benchmark reaches a running cluster.
type clusterFlags struct {
	broker, configFile string
	admins             []string
	servers            []string // If not nil, they take the place of the default of broker.
	foreign            bool     // See remote.Flags.

	client remote.Flags // Set by access.
}

// access returns options with the addresses, the credentials, and the admin endpoints that --admin names.
func (f *clusterFlags) access(cmd *cobra.Command) (o bench.Options, err error) {
	f.client = remote.Flags{
		Cmd: cmd, ConfigFile: f.configFile, Brokers: []string{f.broker}, Timeout: 10 * time.Second,
		Foreign: f.foreign, KeepsBrokers: f.foreign,
		Connected: true, // The benchmark has connections of its own, so a failure may be blamed on the advertised addresses at once.
	}
	if len(f.servers) > 0 && !cmd.Flags().Changed("broker") {
		f.client.Brokers = f.servers
	}
	config, err := f.client.Access(cmd.Context())
	if err != nil {
		return o, err
	}
	seeds, err := f.client.Seeds()
	if err != nil {
		return o, err
	}
	o.Broker, o.Seeds, o.Dialer = seeds[0], seeds[1:], wire.Dialer{TLS: config.TLS, SASL: config.SASL}

	named := map[string]bool{}
	for _, address := range f.admins {
		admin := f.client.AdminAt(cmd.Context(), config, strings.TrimSpace(address))
		if _, _, err := net.SplitHostPort(admin.Address); err != nil && !strings.Contains(address, "://") {
			admin.Address = net.JoinHostPort(strings.Trim(admin.Address, "[]"), remote.DefaultAdminPort)
		}
		if named[admin.BaseURL()] {
			return o, base.Usagef("the admin endpoint %s is named twice", admin.Address)
		}
		named[admin.BaseURL()] = true
		o.Nodes = append(o.Nodes, endpointOf(admin))
	}
	return o, nil
}

// findNodes asks the brokers for their admin endpoints, and checks that the metrics may be read. It follows access. connected tells
// whether an error is about the endpoints, and not about the brokers.
func (f *clusterFlags) findNodes(ctx context.Context) (nodes []bench.Endpoint, connected bool, _ error) {
	kafka := f.client
	kafka.Connected = false
	admins, err := kafka.FindAdmins(ctx)
	if err != nil {
		return nil, kafka.Connected, err
	}

	for _, admin := range admins {
		node := endpointOf(admin)
		bounded, cancel := context.WithTimeout(ctx, admin.Timeout)
		_, err := node.Metrics(bounded)
		cancel()
		if err != nil {
			return nil, true, err
		}
		nodes = append(nodes, node)
	}
	return nodes, true, nil
}

// optionalNodes is findNodes for a run that can do without the figures of the nodes.
func (f *clusterFlags) optionalNodes(ctx context.Context, a *base.App) []bench.Endpoint {
	nodes, connected, err := f.findNodes(ctx)
	if err != nil && connected && !errors.Is(err, remote.ErrEndpointUntold) {
		escape.Fprintf(a.Err, "warning: the brokers' CPUs and disks are not measured: %s\n", err.Error())
	}
	return nodes
}

// endpointOf lets a benchmark read a node's metrics and have the cluster diagnosed.
func endpointOf(admin *remote.AdminClient) bench.Endpoint {
	return bench.Endpoint{
		Address: admin.Address,
		Metrics: func(ctx context.Context) ([]byte, error) { return admin.Metrics(ctx, bench.MetricsBytesMax) },
		Sample: func(ctx context.Context, seconds int) (diagnosis.Sample, error) {
			answer, err := diagnosecmd.Watch(ctx, admin, seconds)
			return answer.Sample, err
		},
	}
}
