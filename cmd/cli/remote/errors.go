package remote

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/internal/escape"
	"millrace/node"
)

// ErrConnectionLost reports that a connection closed during a produce request.
var ErrConnectionLost = errors.New("the connection closed during a produce request")

// Explain adds the topic's name and, for known errors, a remedy to a broker's error.
func Explain(topic string, err error) error {
	hint := ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		hint = fmt.Sprintf("there is no such topic or partition; "+
			"see `millrace topic list`, or create it with `millrace topic create %s`", topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed),
		errors.Is(err, kerr.ClusterAuthorizationFailed):
		hint = base.RightHint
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
		return &HintedError{Text: fmt.Sprintf("topic %s: %s", topic, base.Brief(err)), Err: err}
	case errors.Is(err, kerr.InvalidTimestamp):
		hint = fmt.Sprintf("a record's timestamp is too far from the broker's clock; "+
			"`millrace config describe topic %s message.timestamp.before.max.ms message.timestamp.after.max.ms "+
			"message.timestamp.difference.max.ms` shows how far it may be", topic)
	case errors.Is(err, ErrConnectionLost):
		hint = "the broker may have stopped, or the request exceeds its socket.request.max.bytes; " +
			"a smaller --batch-bytes makes requests smaller"
	case errors.Is(err, kerr.LeaderNotAvailable):
		hint = "no leader answers; `millrace cluster status` shows which nodes are down, " +
			"and the other partitions can be selected individually"
	case errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		hint = "fewer replicas are in sync than min.insync.replicas; `millrace cluster status` shows which are down or full"
	case errors.Is(err, kerr.OffsetNotAvailable):
		hint = "a new leader knows its end only once enough replicas are in sync; `millrace cluster status` shows which are down or full"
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
	return &HintedError{Text: fmt.Sprintf("topic %s: %s; %s", topic, base.Brief(err), hint), Err: err}
}

// NoPartition is the error for a partition that a topic with n partitions does not have.
func NoPartition(topic string, partition int32, n int) error {
	return fmt.Errorf("topic %s has no partition %d: it has %s, numbered from 0", topic, partition, base.Count(int64(n), "partition"))
}

// HintedError is an error whose text holds a hint instead of the protocol's description.
type HintedError struct {
	Text string
	Err  error
}

func (h *HintedError) Error() string { return h.Text }

func (h *HintedError) Unwrap() error { return h.Err }

// Refusal returns the error for a broker's error code and message, or nil for code 0.
func Refusal(code int16, message *string) error {
	err := WithMessage(kerr.ErrorForCode(code), base.Deref(message))
	if err == nil {
		return nil
	}
	return &HintedError{Text: base.Brief(err), Err: err}
}

// WithMessage adds the broker's error message to the error for its code.
func WithMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// IsRetriable reports whether the client recovers from the error by itself.
func IsRetriable(err error) bool {
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		return protocol.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition)
	}
	var lost *kgo.ErrDataLoss
	return errors.As(err, &lost)
}

// TolerateSilent handles the error of a request sent to all brokers. It warns about those that did not answer, and returns an error
// only if none did.
func TolerateSilent(a *base.App, err error) error {
	var shards *kadm.ShardErrors
	if !errors.As(err, &shards) || shards.AllFailed {
		return err
	}
	for _, e := range shards.Errs {
		escape.Fprintf(a.Err, "millrace: no response from broker %d: %s\n", e.Broker.NodeID, base.Brief(e.Err))
	}
	return nil
}
