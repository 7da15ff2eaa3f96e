package config

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Listener is an address that the broker listens on, together with the address that it advertises for it.
type Listener struct {
	Name           string // for example PLAINTEXT
	Protocol       string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.
	Host           string // Empty means all addresses.
	Port           int    // 0 lets the system pick a port.
	AdvertisedHost string
	AdvertisedPort int // 0 means the port that is listened on.
}

// Broker holds the static settings of one broker, parsed and checked against each other. It is immutable.
type Broker struct {
	NodeID  int32
	Rack    string
	DataDir string // the first of log.dirs
	// DataDirs are log.dirs, at least one.
	DataDirs []string
	// MetadataDir is metadata.log.dir, or empty. It has no effect until WithMetadataDir has put it among DataDirs.
	MetadataDir string
	// MetadataOnly says that the first of DataDirs is not in log.dirs, and so gets no partitions.
	MetadataOnly bool
	// MetadataSetting is metadata.log.dir as it was given.
	MetadataSetting Setting
	// MetadataIgnored says why a look at the directories has left MetadataDir without effect, or is empty.
	MetadataIgnored string

	Listeners []Listener // for clients
	Cluster   Cluster
	MQTT      MQTT
	Access    Access
	Tier      Tier

	// NodeIDSet and ReplicationFactorSet report whether the user set the value. A cluster replaces the default of either.
	NodeIDSet, ReplicationFactorSet bool
	// KRaft says that the settings were written for a node of Kafka: process.roles is set.
	KRaft bool
	// Notices are the settings that are ignored or adjusted.
	Notices []Notice

	NumPartitions            int32
	DefaultReplicationFactor int16
	AutoCreateTopics         bool
	DeleteTopics             bool // delete.topic.enable

	RequestBytesMax          int           // socket.request.max.bytes
	QueuedRequestBytesMax    int64         // queued.max.request.bytes: bytes of requests in flight, all connections
	FetchBytesMax            int           // fetch.max.bytes
	DescribedPartitionsMax   int           // max.request.partition.size.limit
	FetchSessionSlots        int           // max.incremental.fetch.session.cache.slots
	ConnectionsMaxIdle       time.Duration // 0 means never.
	ConnectionsMax           int
	ConnectionsMaxPerAddress int
	ConnectionsMaxOverrides  map[string]int

	QuotaWindows    Windows // quota.window.num and .size.seconds
	MutationWindows Windows // controller.quota.window.num and .size.seconds

	RetentionCheckInterval time.Duration // log.retention.check.interval.ms
	DiskFreeBytesMin       int64         // millrace.disk.free.bytes.min
	Upkeep

	GroupSessionMin   time.Duration // group.min.session.timeout.ms
	GroupSessionMax   time.Duration // group.max.session.timeout.ms
	GroupInitialDelay time.Duration // group.initial.rebalance.delay.ms
	GroupMembersMax   int           // group.max.size
	ConsumersMax      int           // group.consumer.max.size
	ConsumerAssignors []string      // group.consumer.assignors
	ConsumerMigration string        // group.consumer.migration.policy
	ShareMembersMax   int           // group.share.max.size
	ShareSessionsMax  int           // group.share.max.share.sessions
	OffsetMetadataMax int           // offset.metadata.max.bytes
	OffsetsRetention  time.Duration // offsets.retention.minutes
	OffsetsCheck      time.Duration // offsets.retention.check.interval.ms

	TransactionTimeoutMax     time.Duration // transaction.max.timeout.ms
	TransactionalIDExpiration time.Duration // transactional.id.expiration.ms
	TransactionsFlush         bool          // millrace.transactions.flush

	IOBackend              string // auto, ring, posix
	RingBytesMin           int64  // millrace.io.ring.bytes.min
	ringBytesMinSet        bool
	NetLoops               int    // 0 means derived from the number of CPUs.
	AdminListen            string // HOST:PORT, or empty for no admin endpoint.
	AdminTLS               bool
	AdminLogin             bool // The admin endpoint requires a login.
	AdminListenSet         bool
	AdminToken             string `json:"-"` // Empty if the admin endpoint requires no token.
	AdminWrite             bool
	ProduceDecodedBytesMax int64 // millrace.produce.decoded.bytes.max; see DecodedLimit
	ProduceDecodedSet      bool
	CacheBytes             int64 // millrace.cache.bytes
	Memory                 Memory
	OutboundBytesMax       int64  // millrace.net.outbound.bytes.max
	SchemaRegistryURL      string // Empty if there is no registry.
	SchemaRegistryUserInfo string `json:"-"`
	SlowReader             time.Duration
	MetaFsync              bool
	ClockCheck             bool
	LogLevels              LogLevels
	LogFormat              string // auto, text, json

	// Topic holds the topic defaults that result from these settings.
	Topic *Topic

	given    Settings // As the user wrote them.
	settings Settings // After adjustment; these are in effect.
}

// Windows describes the sampling windows over which a client's usage is measured against its quota.
type Windows struct {
	Number int
	Length time.Duration
}

// Upkeep holds the settings for background maintenance of partitions. All are dynamic except log.cleaner.enable.
type Upkeep struct {
	CleanInterval        time.Duration // log.cleaner.backoff.ms; infinite if log.cleaner.enable is false
	CleanMemoryBytes     int64         // log.cleaner.dedupe.buffer.size
	CleanBytesPerSecond  int64         // log.cleaner.io.max.bytes.per.second; 0 means unlimited
	ProducerIDExpiration time.Duration // producer.id.expiration.ms
	ScrubPeriod          time.Duration // millrace.scrub.period.ms; 0 means off
}

// Setting is one static value and where it was written, for example "file broker.properties line 3",
// "--set", or "environment MILLRACE_NODE_ID".
type Setting struct {
	Value  string
	Origin string
	// Lenient turns an unknown name into a Notice instead of an error. It is set for sources that other programs also write to.
	Lenient bool
	// Remark, if not empty, means that the entry is not a setting and only produces a Notice with this text.
	Remark string
	// Replaces is the origin of a different value earlier in the same file.
	Replaces string
	// File is the file that the value was read from, if it can be read again.
	File string
	// SupersededBy is, for metadata.log.dir, the origin of data directories that a source of higher precedence has named.
	SupersededBy string
}

// Reread returns b with its dynamic settings replaced by those of again. waiting lists, sorted, the other settings that differ
// in again; they take effect only after a restart.
func (b *Broker) Reread(again *Broker) (now *Broker, waiting []string, err error) {
	merged := maps.Clone(b.settings)
	for _, d := range brokerDefinitions(maps.Keys(b.settings), maps.Keys(again.settings)) {
		setting, ok := again.settings[d.Name]
		switch {
		// The cluster has assigned this value, so its absence from again is no change.
		case !ok && merged[d.Name].Origin == originCluster:
		case !d.Dynamic && merged[d.Name].Value != setting.Value:
			waiting = append(waiting, d.Name)
		case d.Dynamic && ok:
			merged[d.Name] = setting
		case d.Dynamic:
			delete(merged, d.Name)
		}
	}

	now, err = parseBroker(merged, b.Cluster.Enabled)
	if err == nil {
		// Parsing would undo WithMetadataDir.
		now.DataDir = b.DataDir
		now.DataDirs = b.DataDirs
		now.MetadataOnly = b.MetadataOnly
	}
	return now, waiting, err
}

// WithMetadataDir returns the settings with MetadataDir as the first data directory.
func (b *Broker) WithMetadataDir() *Broker {
	if b.MetadataDir == "" || sameDir(b.MetadataDir, b.DataDirs[0]) {
		return b
	}
	with := *b
	others := slices.DeleteFunc(slices.Clone(b.DataDirs), func(dir string) bool { return sameDir(dir, b.MetadataDir) })
	with.DataDir = b.MetadataDir
	with.DataDirs = append([]string{b.MetadataDir}, others...)
	with.MetadataIgnored = ""
	with.MetadataOnly = len(others) == len(b.DataDirs)
	return &with
}

// Names of settings that are used in several places.
const (
	cordonedDirs   = "cordoned.log.dirs"
	connectionRate = "max.connection.creation.rate"
	perAddressMax  = "max.connections.per.ip"
)

// CheckDynamic checks dynamic configs, which must be valid individually, against the broker's directories and listeners, which
// cannot change while it runs. The error is an *Error, or Faults if there are several.
func (b *Broker) CheckDynamic(configs map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if reason := b.unfit(name, configs[name]); reason != "" {
			faults = append(faults, &Error{Kind: KindInvalid, Name: name, Value: configs[name], Reason: reason})
		}
	}
	return join(faults)
}

// unfit returns why an otherwise valid value does not suit this broker, or "" if it does.
func (b *Broker) unfit(name, value string) string {
	if b.AdminTLS && strings.HasPrefix(name, "listener.name.https.ssl.") {
		return ""
	}
	listener, _ := ofListener(name)
	isNamed := func(l Listener) bool { return strings.ToLower(l.Name) == listener }
	if listener != "" && !slices.ContainsFunc(b.listenersFor(name), isNamed) {
		return "there is no listener " + listener + " (names are in lower case here)"
	}

	if name == perAddressMax && strings.TrimSpace(value) == "0" && len(b.ConnectionsMaxOverrides) == 0 {
		return "0 lets nobody in unless max.connections.per.ip.overrides is in the broker's static settings"
	}

	if name != cordonedDirs {
		return ""
	}
	for dir := range splitList(value) {
		if dir == "*" && strings.TrimSpace(value) != "*" {
			return "* means all directories and must stand alone"
		}
		if dir != "*" && !slices.ContainsFunc(b.DataDirs, func(o string) bool { return sameDir(dir, o) }) {
			return dir + " is not in log.dirs"
		}
	}
	return ""
}

// sameDir reports whether two paths, either of which may be relative, name the same directory.
func sameDir(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return a == b && errA == nil && errB == nil
}

// Settings are the static settings of a broker, merged by the caller.
type Settings map[string]Setting

// GivenRingBytesMin returns RingBytesMin if the user has chosen it, and otherwise 0, which leaves the choice to each directory. A program
// that embeds the broker chooses by changing the field.
func (b *Broker) GivenRingBytesMin() int64 {
	if b.ringBytesMinSet || b.RingBytesMin != ringBytesMinDefault {
		return b.RingBytesMin
	}
	return 0
}

const ringBytesMinDefault = 64 << 10
