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

	"millrace/internal/escape"
	"millrace/node"
)

const clientID = "millrace-cli"

// clientFlags are those of every command that talks to a broker.
type clientFlags struct {
	brokers    []string
	timeout    time.Duration
	configFile string
	dataDir    string // only after addLocal
	user       string // of a login by password; set by client
	cmd        *cobra.Command
	shared     *transfers // see traffic
}

func (f *clientFlags) add(cmd *cobra.Command) {
	f.cmd = cmd
	flags := cmd.Flags()
	flags.StringVar(&f.configFile, "client-config", "", clientConfigUsage)
	flags.StringSliceVarP(&f.brokers, "broker", "b", []string{"127.0.0.1:9092"}, "HOST:PORT of a broker of any make that speaks the Kafka protocol; repeatable")
	flags.DurationVar(&f.timeout, "timeout", 10*time.Second, "how long a broker may take to be reached and to answer")
	if strings.Contains(cmd.Use, "TOPIC") || strings.Contains(cmd.Use, "GROUP") {
		cmd.ValidArgsFunction = f.complete
	}
}

const clientConfigUsage = "`FILE` of Kafka client properties with TLS, login and bootstrap.servers (default $MILLRACE_CLIENT_CONFIG)"

// completionTimeout is how long who presses Tab waits for a broker that is not there.
const completionTimeout = time.Second

// complete gives a shell the names of topics or groups, whichever the command takes; none where the broker does not answer.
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

// client makes a client and asks for the versions once, so that a broker that is not there is said at once
// and not after minutes of retries.
func (f *clientFlags) client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	access, err := f.access(ctx)
	if err != nil {
		return nil, err
	}
	f.user = access.User
	if access.SASL != nil {
		opts = append(slices.Clip(opts), kgo.SASL(access.SASL))
	}
	if access.Socket != "" {
		// Every address leads to the one local broker, which from v5 on would refuse to stand in for the others (KIP-1242).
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

// consumer is client for batches of any size. Such a client takes a TLS alert for the length of a long response, so a
// connection that ends early is explained by an ordinary one.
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

// admin runs do with an admin client and explains its error.
func (f *clientFlags) admin(parent context.Context, do func(ctx context.Context, adm *session) error) error {
	ctx, stop := interruptible(parent)
	defer stop()
	client, err := f.client(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	s := f.session(client)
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
		hint = "what listens there closed the connection: it may ask for TLS or SASL (--client-config FILE), speak another protocol, or have no room for more connections (max.connections, max.connections.per.ip)"
	}
	return fmt.Errorf("no broker answers at %s: %w; %s", brokers, err, hint)
}

// explain names the topic in an error of a broker and, where there is one, the way out.
func explain(topic string, err error) error {
	hint := ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		hint = fmt.Sprintf("there is no such topic or partition; see `millrace topic list`, or make it with `millrace topic create %s`", topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
		hint = rightHint
	case errors.Is(err, kerr.TopicAlreadyExists):
		hint = fmt.Sprintf("it is there already; `millrace topic describe %s` shows it, and --if-not-exists makes this no error", topic)
	case errors.Is(err, kerr.InvalidTopicException) && topic == node.OffsetsTopic:
		hint = "it is read-only; `millrace group reset-offsets` changes offsets"
	case errors.Is(err, kerr.InvalidTopicException):
		hint = "a name has 1 to 249 of the characters a-z A-Z 0-9 . _ - and is neither . nor .."
	case errors.Is(err, kerr.InvalidReplicationFactor):
		hint = "there must be a broker that takes new partitions for each replica; a topic gets the broker's default.replication.factor unless it is created with `millrace topic create --replication-factor N`"
	case errors.Is(err, kerr.InvalidPartitions):
		hint = "the number of partitions must be at least 1, and can only grow"
	case errors.Is(err, kerr.InvalidConfig):
		hint = "see docs/reference/configuration.md for the names and values of configs"
	case errors.Is(err, kerr.KafkaStorageError):
		hint = "the broker's disk is full or has failed, or it has closed a damaged partition; its log says which, and `millrace doctor` and `millrace inspect` on its host check both; for a tiered topic, `millrace cluster status` shows whether the object store fails"
	case errors.Is(err, kerr.MessageTooLarge):
		hint = fmt.Sprintf("a record or batch is larger than --batch-bytes or than the broker takes; make batches smaller with --batch-bytes, or allow larger ones with `millrace topic alter %s --config max.message.bytes=N`; the broker's log names the limit", topic)
	case errors.Is(err, kerr.InvalidRecord):
		hint = "a topic whose cleanup.policy is compact wants a key in each record (--key, --key-separator), and no topic takes one larger than its max.decompressed.message.bytes"
	case errors.Is(err, kerr.PolicyViolation):
		hint = "if `millrace mirror status` lists it, only its source writes it until `millrace mirror promote`"
	case errors.Is(err, kerr.InvalidTimestamp):
		hint = fmt.Sprintf("a record's time is too far from the broker's clock; `millrace config describe topic %s message.timestamp.before.max.ms message.timestamp.after.max.ms` shows how far it may be", topic)
	case errors.Is(err, errConnectionLost):
		hint = "the broker may have stopped, or it takes no request as large as this (its socket.request.max.bytes); a smaller --batch-bytes makes requests smaller"
	case errors.Is(err, kerr.LeaderNotAvailable):
		hint = "no leader answers; `millrace cluster status` shows which nodes are down, and the other partitions can be named singly"
	case errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		hint = "fewer replicas are in sync than min.insync.replicas; `millrace cluster status` shows which are missing"
	case errors.Is(err, kerr.NotLeaderForPartition):
		hint = "the leader has just changed; try again, and if this lasts, `millrace cluster status` says why"
	case errors.Is(err, kerr.TopicDeletionDisabled):
		hint = "the broker runs with delete.topic.enable=false"
	case errors.Is(err, kgo.ErrRecordTimeout), errors.Is(err, kgo.ErrRecordRetries):
		hint = "the broker did not acknowledge in time; --timeout allows it longer, and `millrace cluster status` shows offline partitions"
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

// brief leaves the protocol's description of a code out of an error's text.
func brief(err error) string {
	text := err.Error()
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		text = strings.Replace(text, protocol.Error(), protocol.Message, 1)
	}
	return text
}

// topicID writes an id as Kafka's tools do.
func topicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// withMessage adds the broker's own words to its error code.
func withMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// isRetriable tells that the client goes on by itself after the error.
func isRetriable(err error) bool {
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		return protocol.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition)
	}
	var lost *kgo.ErrDataLoss
	return errors.As(err, &lost)
}
