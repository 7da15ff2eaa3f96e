package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/cmd/clientconfig"
	"millrace/internal/escape"
	"millrace/node"
)

const clientID = "millrace-cli"

// clientFlags holds the flags shared by all commands that connect to a broker.
type clientFlags struct {
	brokers    []string
	timeout    time.Duration
	configFile string
	dataDir    string // Set only by commands that call addLocal.
	user       string // The user of a password login; set by client.
	cmd        *cobra.Command
	shared     *transfers // see traffic

	transport        clientconfig.Config // Set by connect.
	connected        bool                // A broker has answered.
	reportsAddresses bool                // The command reports wrong advertised addresses itself, so admin does not.
}

func (f *clientFlags) add(cmd *cobra.Command) {
	f.cmd = cmd
	flags := cmd.Flags()
	flags.StringVar(&f.configFile, "client-config", "", clientConfigUsage)
	flags.StringSliceVarP(&f.brokers, "broker", "b", []string{"127.0.0.1:9092"},
		"HOST:PORT of any broker that speaks the Kafka protocol; repeatable")
	flags.DurationVar(&f.timeout, "timeout", 10*time.Second, "how long to wait for a broker to connect or answer")
	if strings.Contains(cmd.Use, "TOPIC") || strings.Contains(cmd.Use, "GROUP") {
		cmd.ValidArgsFunction = f.complete
	}
}

const clientConfigUsage = "`FILE` of Kafka client properties with TLS, login and bootstrap.servers (default $MILLRACE_CLIENT_CONFIG)"

// completionTimeout limits how long shell completion waits for a broker.
const completionTimeout = time.Second

// complete returns topic or group names for shell completion, whichever the command takes. It returns none if the broker does
// not answer.
func (f *clientFlags) complete(cmd *cobra.Command, _ []string, begun string) (names []string, _ cobra.ShellCompDirective) {
	f.timeout = completionTimeout
	_ = f.admin(cmd.Context(), func(ctx context.Context, adm *session) error {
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

// client is connect for producing and consuming, which fail at once if no broker is at its advertised address.
func (f *clientFlags) client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := f.connect(ctx, opts...)
	if err != nil {
		return nil, err
	}
	if m := f.findMisdirection(ctx, f.session(client), false); m != nil {
		client.Close()
		return nil, m
	}
	return client, nil
}

// connect creates a client and pings the broker, so that an unreachable broker is reported immediately rather than after minutes
// of retries.
func (f *clientFlags) connect(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	access, err := f.access(ctx)
	if err != nil {
		return nil, err
	}
	f.user, f.transport = access.User, access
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
	seeds := make([]string, len(f.brokers))
	for i, b := range f.brokers {
		host, port, err := net.SplitHostPort(b)
		if err != nil {
			host, port = strings.Trim(b, "[]"), "9092"
		}
		if host == "" || port == "" {
			return nil, usagef("--broker %q is not HOST:PORT", b)
		}
		seeds[i] = net.JoinHostPort(host, port)
	}
	if f.timeout <= 0 {
		return nil, usagef("--timeout %v must be above zero", f.timeout)
	}
	prober := &prober{timeout: f.timeout, access: access}
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(clientID), kgo.RetryTimeout(f.timeout),
		kgo.Dialer(f.traffic().watching(prober.dial)), kgo.WithHooks(f.traffic()),
	}, opts...)
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, usagef("%w", err)
	}
	ping, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	prober.probe(ctx, seeds)
	if err := client.Ping(ping); err != nil {
		client.Close()
		return nil, f.unreachable(err)
	}
	f.connected = true
	if len(client.DiscoveredBrokers()) > 1 {
		if cluster, err := f.session(client).brokers(ctx); err == nil {
			var addresses []string
			for _, b := range cluster.Brokers {
				addresses = append(addresses, hostPort(b.Host, b.Port))
			}
			prober.probe(ctx, addresses)
		}
	}
	return client, nil
}

// consumer is like client, but accepts responses of any size. Such a client mistakes a TLS alert for the length of a long
// response, so if the connection closes early, consumer retries with an ordinary client to get a better error.
func (f *clientFlags) consumer(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := f.client(ctx, append(slices.Clip(opts), kgo.BrokerMaxReadBytes(requestBytesMax))...)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		if plain, why := f.client(ctx); why != nil {
			err = why
		} else {
			plain.Close()
		}
	}
	return client, err
}

// admin runs do with an admin session. If do fails because the cluster has no quorum or advertises wrong addresses, the error
// says so. Wrong addresses alone only cause a warning, since the broker that was named can answer many requests itself.
func (f *clientFlags) admin(parent context.Context, do func(ctx context.Context, adm *session) error, opts ...kgo.Opt) error {
	ctx, stop := interruptible(parent)
	defer stop()
	client, err := f.connect(ctx, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	s := f.session(client)
	switch m := f.findMisdirection(ctx, s, false); {
	case m != nil && slices.ContainsFunc(m.strays, func(s stray) bool { return errors.Is(s.err, errOtherBroker) }):
		return m // The command could change the wrong cluster.
	case f.reportsAddresses:
	case m != nil:
		escape.Fprintf(f.cmd.ErrOrStderr(), "millrace: warning: %s\n", m.Error())
	default:
		return f.blameAddresses(ctx, s.blameQuorum(ctx, do(ctx, s)))
	}
	return s.blameQuorum(ctx, do(ctx, s))
}

func (f *clientFlags) unreachable(err error) error {
	brokers := strings.Join(f.brokers, ", ")
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted")
	}
	if f.dataDir != "" {
		return fmt.Errorf("the admin socket in %s gave no answer: it serves only root and the broker's user", f.dataDir)
	}
	if hint := securityHint(err); hint != "" {
		return &hinted{text: fmt.Sprintf("cannot connect to %s: %s; %s", brokers, brief(err), hint), err: err}
	}
	hint := "is the broker running there (`millrace serve`), and is the address right (--broker HOST:PORT)?"
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		hint = "the server closed the connection: it may require TLS or SASL (--client-config FILE), speak another protocol, " +
			"or be at its connection limit (max.connections, max.connections.per.ip)"
	}
	return fmt.Errorf("no broker answers at %s: %w; %s", brokers, err, hint)
}

// explain adds the topic's name and, for known errors, a remedy to a broker's error.
func explain(topic string, err error) error {
	hint := ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		hint = fmt.Sprintf("there is no such topic or partition; "+
			"see `millrace topic list`, or create it with `millrace topic create %s`", topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed),
		errors.Is(err, kerr.ClusterAuthorizationFailed):
		hint = rightHint
	case errors.Is(err, kerr.TopicAlreadyExists):
		hint = fmt.Sprintf("it already exists; `millrace topic describe %s` shows it, and --if-not-exists suppresses this error", topic)
	case errors.Is(err, kerr.InvalidTopicException) && topic == node.OffsetsTopic:
		hint = "it is read-only; `millrace group reset-offsets` changes offsets"
	case errors.Is(err, kerr.InvalidTopicException) && node.IsOwnTopic(topic):
		hint = "it is read-only; only the broker writes it"
	case errors.Is(err, kerr.InvalidTopicException):
		hint = "a name has 1 to 249 of the characters a-z A-Z 0-9 . _ - and is neither . nor .."
	case errors.Is(err, kerr.InvalidReplicationFactor):
		hint = "each replica needs its own broker that accepts new partitions; " +
			"a topic gets the broker's default.replication.factor unless it is created with " +
			"`millrace topic create --replication-factor N`"
	case errors.Is(err, kerr.InvalidPartitions):
		hint = "the number of partitions must be at least 1, and can only grow"
	case errors.Is(err, kerr.InvalidConfig):
		hint = "see docs/reference/configuration.md for the names and values of configs"
	case errors.Is(err, kerr.KafkaStorageError):
		hint = "the broker's disk is full or has failed, or it has closed a damaged partition; " +
			"its log says which, and `millrace doctor` and `millrace inspect` on its host check both; " +
			"for a tiered topic, `millrace cluster status` shows whether the object store fails"
	case errors.Is(err, kerr.MessageTooLarge):
		hint = fmt.Sprintf("a record or batch is larger than --batch-bytes or than the broker accepts; "+
			"make batches smaller with --batch-bytes, or allow larger ones with "+
			"`millrace topic alter %s --config max.message.bytes=N`; the broker's log names the limit", topic)
	case errors.Is(err, kerr.InvalidRecord):
		hint = "a topic whose cleanup.policy is compact requires a key in each record (--key, --key-separator), " +
			"and no topic accepts a record larger than its max.decompressed.message.bytes"
	case errors.Is(err, kerr.PolicyViolation): // It has several causes, and only the broker's message tells which.
		return &hinted{text: fmt.Sprintf("topic %s: %s", topic, brief(err)), err: err}
	case errors.Is(err, kerr.InvalidTimestamp):
		hint = fmt.Sprintf("a record's timestamp is too far from the broker's clock; "+
			"`millrace config describe topic %s message.timestamp.before.max.ms message.timestamp.after.max.ms "+
			"message.timestamp.difference.max.ms` shows how far it may be", topic)
	case errors.Is(err, errConnectionLost):
		hint = "the broker may have stopped, or the request exceeds its socket.request.max.bytes; " +
			"a smaller --batch-bytes makes requests smaller"
	case errors.Is(err, kerr.LeaderNotAvailable):
		hint = "no leader answers; `millrace cluster status` shows which nodes are down, " +
			"and the other partitions can be selected individually"
	case errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		hint = "fewer replicas are in sync than min.insync.replicas; `millrace cluster status` shows which are missing"
	case errors.Is(err, kerr.NotLeaderForPartition):
		hint = "the leader has just changed; try again, and if this lasts, `millrace cluster status` says why"
	case errors.Is(err, kerr.TopicDeletionDisabled):
		hint = "the broker runs with delete.topic.enable=false"
	case errors.Is(err, kgo.ErrRecordTimeout), errors.Is(err, kgo.ErrRecordRetries):
		hint = "the broker did not acknowledge in time; raise --timeout to wait longer, " +
			"and `millrace cluster status` shows offline partitions"
	}
	if hint == "" {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	return &hinted{text: fmt.Sprintf("topic %s: %s; %s", topic, brief(err), hint), err: err}
}

// hinted is an error whose text holds a hint instead of the protocol's description.
type hinted struct {
	text string
	err  error
}

func (h *hinted) Error() string { return h.text }
func (h *hinted) Unwrap() error { return h.err }

// brief returns the error's text without the generic description of its Kafka error code.
func brief(err error) string {
	text := err.Error()
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		text = strings.Replace(text, protocol.Error(), protocol.Message, 1)
	}
	return text
}

// topicID formats a topic id as Kafka's tools do.
func topicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// withMessage adds the broker's error message to the error for its code.
func withMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// isRetriable reports whether the client recovers from the error by itself.
func isRetriable(err error) bool {
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		return protocol.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition)
	}
	var lost *kgo.ErrDataLoss
	return errors.As(err, &lost)
}
