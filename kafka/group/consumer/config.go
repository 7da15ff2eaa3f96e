package consumer

import (
	"time"

	"millrace/engine/model"
	"millrace/kafka/group/assignor"
)

// Policy is group.consumer.migration.policy.
type Policy uint8

// The policies.
const (
	Bidirectional Policy = iota // the default
	Upgrade
	Downgrade
	Disabled
)

// ParsePolicy returns the policy of that name, in Kafka's spelling (lower case).
func ParsePolicy(name string) (Policy, bool) {
	for p, n := range [...]string{"bidirectional", "upgrade", "downgrade", "disabled"} {
		if n == name {
			return Policy(p), true
		}
	}
	return 0, false
}

// UpgradeEnabled reports whether a classic group may become a consumer group.
func (p Policy) UpgradeEnabled() bool { return p == Bidirectional || p == Upgrade }

// DowngradeEnabled reports whether a consumer group may become a classic group.
func (p Policy) DowngradeEnabled() bool { return p == Bidirectional || p == Downgrade }

// Config holds the broker and group settings that apply to one group.
type Config struct {
	SessionTimeout    time.Duration // Applies to consumer-protocol members.
	HeartbeatInterval time.Duration // Sent to consumer-protocol members.
	// AssignmentInterval is the minimum time between two computations of the target assignment. Changes within the interval are
	// handled together at the first heartbeat after it. Zero means no delay.
	AssignmentInterval time.Duration
	// RegexInterval is how often regular expressions are resolved again if no topics change.
	RegexInterval time.Duration
	// RegexIntervalMin is the minimum time between two resolutions triggered by topic changes.
	RegexIntervalMin time.Duration
	MembersMax       int      // group.consumer.max.size
	ClassicMax       int      // group.max.size: a larger group is not downgraded.
	Assignors        []string // The assignors that members may ask for; the first is the default.
	Policy           Policy
}

// DefaultConfig returns the defaults of Apache Kafka 4.4.
func DefaultConfig() Config {
	return Config{
		SessionTimeout:     45 * time.Second,
		HeartbeatInterval:  5 * time.Second,
		AssignmentInterval: time.Second,
		RegexInterval:      10 * time.Minute,
		RegexIntervalMin:   10 * time.Second,
		MembersMax:         1<<31 - 1,
		ClassicMax:         1<<31 - 1,
		Assignors:          []string{assignor.NameUniform, assignor.NameRange},
	}
}

// Limits on a member. A request that exceeds one is refused with the error named beside it.
const (
	stringBytesMax   = 4096    // Bytes in a member, instance, rack or client ID: INVALID_REQUEST.
	topicNamesMax    = 20_000  // Topics that a member subscribes to: INVALID_REQUEST.
	ownedMax         = 1 << 20 // Partitions that a request reports: INVALID_REQUEST.
	regexBytesMax    = 4096    // Bytes in a regular expression: INVALID_REGULAR_EXPRESSION.
	regexSizeMax     = 10_000  // Size of an expression with repetitions expanded: INVALID_REGULAR_EXPRESSION.
	regexesMax       = 100     // Distinct expressions in a group: INVALID_REGULAR_EXPRESSION.
	metadataBytesMax = 1 << 20 // Bytes in a classic member's protocols: UNKNOWN_SERVER_ERROR, as in Kafka.
	// metadataRefresh is how often the subscribed topics are checked again if TopicsChanged is not called.
	metadataRefresh = time.Hour
)

// Topic is a topic that exists.
type Topic struct {
	ID         model.TopicID
	Name       string
	Partitions int32
}

// Topics is a view of the existing topics. It must not change during a call of a Group's method. Call Group.TopicsChanged after
// topics are created, deleted or given more partitions.
type Topics interface {
	// Topic looks a topic up by name.
	Topic(name string) (Topic, bool)
	// TopicByID looks a topic up by id.
	TopicByID(id model.TopicID) (Topic, bool)
}

// Options configure a Group.
type Options struct {
	Config Config
	Topics Topics
	// Resolve returns the topics that regular expressions match, as Match does. It may leave out expressions that it has not
	// evaluated yet; those keep their previous topics until Group.Resolved is called.
	Resolve func(regexes []string) map[string][]string
	// NewID returns a unique ID for a member that has none.
	NewID func() string
}

// Client identifies the sender of a request.
type Client struct {
	ID   string                  // client id
	Host string                  // address, as DescribeGroups shows it
	Sees func(topic string) bool // Limits the topics that its regular expression matches; nil allows all.
}
