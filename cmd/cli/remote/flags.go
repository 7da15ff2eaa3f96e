package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/internal/escape"
)

// ClientID is the client id in the requests of the commands.
const ClientID = "millrace-cli"

const defaultBroker = "127.0.0.1:9092"

// Flags holds the flags shared by all commands that connect to a broker.
type Flags struct {
	Brokers    []string
	Timeout    time.Duration
	ConfigFile string
	DataDir    string // Set only by commands that call AddLocal.
	User       string // The user of a password login; set by Client.
	Cmd        *cobra.Command
	shared     *Transfers // see Traffic

	Foreign      bool // This is a second cluster, which the credentials in the environment must not reach.
	KeepsBrokers bool // Brokers count as if --broker had given them.

	transport        clientconfig.Config // Set by Connect.
	Connected        bool                // A broker has answered.
	ReportsAddresses bool                // The command reports wrong advertised addresses itself, so Admin does not.
}

// Add gives cmd the flags --broker, --client-config and --timeout, and completion of topic or group names.
func (f *Flags) Add(cmd *cobra.Command) {
	f.Cmd = cmd
	flags := cmd.Flags()
	flags.StringVar(&f.ConfigFile, "client-config", "", ClientConfigUsage)
	flags.StringSliceVarP(&f.Brokers, "broker", "b", []string{defaultBroker},
		"HOST:PORT of any broker that speaks the Kafka protocol; repeatable")
	flags.DurationVar(&f.Timeout, "timeout", 10*time.Second, "how long to wait for a broker to connect or answer")
	if strings.Contains(cmd.Use, "TOPIC") || strings.Contains(cmd.Use, "GROUP") {
		cmd.ValidArgsFunction = f.complete
	}
}

// ClientConfigUsage is the help of the flag --client-config.
const ClientConfigUsage = "`FILE` of Kafka client properties with TLS, login and bootstrap.servers (default $" + ConfigVariable + ")"

// completionTimeout limits how long shell completion waits for a broker.
const completionTimeout = time.Second

// complete returns topic or group names for shell completion, whichever the command takes. It returns none if the broker does
// not answer.
func (f *Flags) complete(cmd *cobra.Command, _ []string, begun string) (names []string, _ cobra.ShellCompDirective) {
	f.Timeout = completionTimeout
	_ = f.Admin(cmd.Context(), func(ctx context.Context, adm *Session) error {
		if strings.Contains(cmd.Use, "GROUP") {
			groups, err := adm.ListGroups(ctx)
			names = groups.Groups()
			return err
		}
		topics, err := adm.ListTopics(ctx)
		names = topics.Names()
		return err
	})
	// Candidates end up on the user's command line, so none may hold what a terminal or a shell would act on.
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, begun) || escape.Label(name) != name || strings.ContainsAny(name, "$`;&|<>()")
	})
	return names, cobra.ShellCompDirectiveNoFileComp
}

// Client is Connect for producing and consuming, which fail at once if no broker is at its advertised address.
func (f *Flags) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := f.Connect(ctx, opts...)
	if err != nil {
		return nil, err
	}
	if m := f.FindMisdirection(ctx, f.Session(client), false); m != nil {
		client.Close()
		return nil, m
	}
	return client, nil
}

// Connect creates a client and pings the broker, so that an unreachable broker is reported immediately rather than after minutes
// of retries.
func (f *Flags) Connect(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	access, err := f.Access(ctx)
	if err != nil {
		return nil, err
	}
	f.User, f.transport = access.User, access
	if access.SASL != nil {
		opts = append(slices.Clip(opts), kgo.SASL(access.SASL))
	}
	if access.Socket != "" {
		// Every address leads to the one local broker. From ApiVersions v5 on, it would refuse connections meant for another
		// node (KIP-1242).
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), 4)
		opts = append(slices.Clip(opts), kgo.MaxVersions(versions))
	}
	seeds, err := f.Seeds()
	if err != nil {
		return nil, err
	}
	if f.Timeout <= 0 {
		return nil, base.Usagef("--timeout %v must be above zero", f.Timeout)
	}
	prober := &Prober{Timeout: f.Timeout, Access: access}
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(ClientID), kgo.RetryTimeout(f.Timeout),
		kgo.Dialer(f.Traffic().watching(prober.Dial)), kgo.WithHooks(f.Traffic()),
	}, opts...)
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, base.Usagef("%w", err)
	}
	ping, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	prober.probe(ctx, seeds)
	if err := client.Ping(ping); err != nil {
		client.Close()
		return nil, f.unreachable(err)
	}
	f.Connected = true
	if len(client.DiscoveredBrokers()) > 1 {
		if cluster, err := f.Session(client).Brokers(ctx); err == nil {
			var addresses []string
			for _, b := range cluster.Brokers {
				addresses = append(addresses, HostPort(b.Host, b.Port))
			}
			prober.probe(ctx, addresses)
		}
	}
	return client, nil
}

// Seeds returns Brokers, each with a port. It follows Access.
func (f *Flags) Seeds() ([]string, error) {
	if len(f.Brokers) == 0 {
		return nil, base.Usagef("--broker is empty: give HOST:PORT, or leave it out")
	}
	seeds := make([]string, len(f.Brokers))
	for i, b := range f.Brokers {
		seeds[i] = withDefaultPort(b)
		if host, port, _ := net.SplitHostPort(seeds[i]); host == "" || port == "" {
			return nil, base.Usagef("--broker %q is not HOST:PORT", b)
		}
	}
	return seeds, nil
}

// Consumer is like Client, but accepts responses of any size. Such a client mistakes a TLS alert for the length of a long
// response, so if the connection closes early, Consumer retries with an ordinary client to get a better error.
func (f *Flags) Consumer(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := f.Client(ctx, append(slices.Clip(opts), kgo.BrokerMaxReadBytes(RequestBytesMax))...)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		if plain, why := f.Client(ctx); why != nil {
			err = why
		} else {
			plain.Close()
		}
	}
	return client, err
}

// Admin runs do with an admin session. If do fails because the cluster has no quorum or advertises wrong addresses, the error
// says so. Wrong addresses alone only cause a warning, since the broker that was named can answer many requests itself.
func (f *Flags) Admin(parent context.Context, do func(ctx context.Context, adm *Session) error, opts ...kgo.Opt) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	client, err := f.Connect(ctx, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	s := f.Session(client)
	switch m := f.FindMisdirection(ctx, s, false); {
	case m != nil && slices.ContainsFunc(m.strays, func(s stray) bool { return errors.Is(s.err, errOtherBroker) }):
		return m // The command could change the wrong cluster.
	case f.ReportsAddresses:
	case m != nil:
		escape.Fprintf(f.Cmd.ErrOrStderr(), "millrace: warning: %s\n", m.Error())
	default:
		return f.BlameAddresses(ctx, s.blameQuorum(ctx, do(ctx, s)))
	}
	return s.blameQuorum(ctx, do(ctx, s))
}

func (f *Flags) unreachable(err error) error {
	brokers := strings.Join(f.Brokers, ", ")
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted")
	}
	if f.DataDir != "" {
		return fmt.Errorf("the admin socket in %s gave no answer: it serves only root and the broker's user", f.DataDir)
	}
	if hint := SecurityHint(err); hint != "" {
		return &HintedError{Text: fmt.Sprintf("cannot connect to %s: %s; %s", brokers, base.Brief(err), hint), Err: err}
	}
	hint := "is the broker running there (`millrace serve`), and is the address right (--broker HOST:PORT)?"
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		hint = "the server closed the connection: it may require TLS or SASL (--client-config FILE), speak another protocol, " +
			"or be at its connection limit (max.connections, max.connections.per.ip)"
	}
	return fmt.Errorf("no broker answers at %s: %w; %s", brokers, err, hint)
}

// RequestBytesMax is the largest request and response that the client can handle.
const RequestBytesMax = 1 << 30
