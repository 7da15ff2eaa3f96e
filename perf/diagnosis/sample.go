package diagnosis

import "millrace/perf/forecast"

// Others stands for the client ids or topics that a node does not count individually, and for topics that the asker may not describe.
const Others = "(others)"

// Sample is what a whole cluster did in one window.
type Sample struct {
	Seconds float64 `json:"seconds"` // The length of the window that was asked for.
	Nodes   []Node  `json:"nodes"`   // Every registered broker, by id.

	// These describe the end of the window.
	Health       Conditions    `json:"health,omitempty"`
	Groups       []Group       `json:"groups,omitempty"`       // Those in trouble or with a lag of LagMin or more, the worst first.
	Transactions []Transaction `json:"transactions,omitempty"` // Those that have been open for a second or more.

	GroupsMissing bool `json:"groups_missing,omitempty"` // The coordinator has not answered.
}

// State says whether a node was measured, or else why not.
type State string

// The states of a node.
const (
	Measured  State = "measured"
	Stopped   State = "stopped"   // It has shut down cleanly, or is doing so.
	Restarted State = "restarted" // It has started during the window, or is starting.
	Down      State = "down"      // It is fenced without a clean stop, and does not answer.
	Silent    State = "silent"    // It is not fenced, but has missed the beginning or the end of the window.
)

// Node is one broker's part of a sample. The fields from Seconds on are set only in the state Measured.
type Node struct {
	ID            int32   `json:"id"`
	State         State   `json:"state"`
	Version       string  `json:"version"`
	UptimeSeconds float64 `json:"uptime_seconds"` // At the end of the window.
	Maintenance   bool    `json:"maintenance,omitempty"`

	// These count partitions in the cluster state at the end of the window.
	Leaders          int `json:"leaders"`
	PreferredLeaders int `json:"preferred_leaders"` // The node is their first replica.
	OutOfSync        int `json:"out_of_sync"`       // The node is a replica outside the ISR.
	Incoming         int `json:"incoming"`          // Those of OutOfSync that a reassignment is adding.

	Seconds     float64     `json:"seconds"` // The length of the window by the node's own clock.
	Host        string      `json:"host"`    // Equal for nodes that share a kernel.
	CPU         CPU         `json:"cpu"`
	Loops       []Loop      `json:"loops,omitempty"`
	FixedLoops  bool        `json:"fixed_loops"` // millrace.net.loops is set, so connections do not move between loops.
	Disks       []Disk      `json:"disks,omitempty"`
	Produce     ProduceTime `json:"produce"`
	Connections int64       `json:"connections_opened"` // By Kafka clients.
	Admission   Admission   `json:"admission"`
	Rejoins     []Rejoin    `json:"rejoins,omitempty"`
	Followers   []Follower  `json:"followers,omitempty"`
	Outrun      []string    `json:"outrun,omitempty"`  // The topics whose followers fall behind although they keep copying.
	Clients     []Client    `json:"clients,omitempty"` // All that were active or throttled.
	Topics      []Topic     `json:"topics,omitempty"`  // All that clients wrote or read here.

	Space []forecast.Disk `json:"space,omitempty"` // From a history that is longer than the window.
}

// Admission describes the limits on the connections of Kafka clients.
type Admission struct {
	Open  int64 `json:"open"` // At the end of the window, as is the limit.
	Limit int64 `json:"limit"`

	RefusedTotal      int64 `json:"refused_total"` // Because of the limit.
	RefusedPerAddress int64 `json:"refused_per_address"`
	RefusedRate       int64 `json:"refused_rate"`
}

// CPU is the use of the CPUs on which a node may run. Its times are summed over those CPUs.
type CPU struct {
	Allowed []int `json:"allowed,omitempty"` // The CPUs of its affinity mask, by number.
	Procs   int   `json:"procs"`             // GOMAXPROCS: how many of them it uses at once.

	ProcessSeconds float64 `json:"process_seconds"` // Used by the broker.
	BusySeconds    float64 `json:"busy_seconds"`    // Not idle: used by any process, or stolen.
	StolenSeconds  float64 `json:"stolen_seconds"`  // Taken by the hypervisor.
	WaitSeconds    float64 `json:"wait_seconds"`    // For which the broker's threads were runnable without a CPU.

	// These describe the cgroup with the tightest CPU limit above the broker, if there is one.
	Limit            float64 `json:"limit"` // In CPUs.
	Periods          int64   `json:"periods"`
	ThrottledPeriods int64   `json:"throttled_periods"`
}

// Loop is one event loop.
type Loop struct {
	Protocol string `json:"protocol"` // "kafka" or "mqtt"
	Index    int    `json:"index"`
	// BusySeconds is the time spent on events. It includes waiting for a CPU in the middle of one, so a busy host raises it too.
	BusySeconds float64 `json:"busy_seconds"`

	// These describe the loop's last tenth of a second with traffic.
	Connections     int     `json:"connections"`   // That were active.
	BusiestFraction float64 `json:"busiest_share"` // The busiest connection's fraction of the work, from 0 to 1.
	BusiestUser     string  `json:"busiest_user"`  // Known for Kafka only, as is the client id.
	BusiestClient   string  `json:"busiest_client"`
}

// Disk is one data directory.
type Disk struct {
	Directory string `json:"directory"`
	Device    uint64 `json:"device"` // Equal for directories of one host that share a file system.

	// These count all processes, and are 0 for a file system without a block device of its own.
	BusySeconds        float64 `json:"busy_seconds"` // With requests in flight.
	DeviceReadBytes    int64   `json:"device_read_bytes"`
	DeviceWrittenBytes int64   `json:"device_written_bytes"`

	AppendedBytes   int64   `json:"appended_bytes"`   // As a leader and as a follower.
	ColdReadBytes   int64   `json:"cold_read_bytes"`  // Of reads and read-ahead that missed the page cache. They may overlap.
	ThrottledWrites int64   `json:"throttled_writes"` // Writes that waited for writeback.
	PausedSeconds   float64 `json:"paused_seconds"`   // In writes so slow that the kernel has probably paused them.
	WaitSeconds     float64 `json:"wait_seconds"`     // For which cold reads and background work waited for their turn.
	Syncs           int64   `json:"syncs"`            // Batches of fsyncs, including those that no client waits for.
	SyncSeconds     float64 `json:"sync_seconds"`
}

// ProduceTime divides the time of the Produce requests that were answered. A request counts by its append that finished last.
// All parts but the throttle add up to the time from reading a request to its response.
type ProduceTime struct {
	Requests         int64   `json:"requests"`
	QueueSeconds     float64 `json:"queue_seconds"`     // Waiting for earlier requests, for a worker, and for the loop to respond.
	WriteSeconds     float64 `json:"write_seconds"`     // Validating, encoding and writing, with any wait for writeback.
	FsyncSeconds     float64 `json:"fsync_seconds"`     // Waiting for the leader's fsync.
	FollowersSeconds float64 `json:"followers_seconds"` // Waiting for the high watermark, and so for the followers' fsyncs too.
	ThrottleSeconds  float64 `json:"throttle_seconds"`  // For which they muted their connections, counted when that begins.
}

// Follower is another node, as the leader of the partitions that it copies sees it.
type Follower struct {
	ID int32 `json:"id"`
	// Confirmations counts the times that it confirmed records of a partition in whose ISR it is, and ConfirmSeconds sums the time
	// since they were sent.
	Confirmations  int64   `json:"confirmations"`
	ConfirmSeconds float64 `json:"confirm_seconds"`

	// These describe the end of the window.
	LagSeconds float64 `json:"lag_seconds"` // The longest time since it was caught up in a partition in whose ISR it is.
	OutOfSync  int     `json:"out_of_sync"` // Partitions whose ISR lacks it.
}

// Client is all connections of one user and client id to one node.
type Client struct {
	User        string     `json:"user"`
	ID          string     `json:"id"`
	Address     string     `json:"address,omitempty"` // The host of its newest connection.
	Requests    int64      `json:"requests"`          // Of all APIs.
	Connections int64      `json:"connections_opened"`
	Open        int        `json:"connections"` // At the end of the window.
	Calls       []Call     `json:"calls,omitempty"`
	Refusals    []Refusal  `json:"refusals,omitempty"`
	Throttles   []Throttle `json:"throttles,omitempty"`
	Quotas      []Throttle `json:"quotas,omitempty"` // The rules that apply to it, without their effect.
	Flows       []Flow     `json:"flows,omitempty"`
}

// Call is a client's answered requests of one API.
type Call struct {
	API      string `json:"api"`
	Requests int64  `json:"requests"`
	// Seconds is their processing time, which leaves out the waits for records, for fsyncs of the log, for followers and for other
	// members of a group. Requests may overlap.
	Seconds float64 `json:"seconds"`

	Empty     int64 `json:"empty,omitempty"`     // Fetches that got no records.
	Committed int64 `json:"committed,omitempty"` // Fetches with read_committed.
	Pipelined int64 `json:"pipelined,omitempty"` // Produce requests that did not wait for the response before.
	Prompt    int64 `json:"prompt,omitempty"`    // Those that followed it within 2 ms.
}

// Refusal counts a client's requests of one API by the first error in their responses.
type Refusal struct {
	API      string `json:"api"`
	Error    string `json:"error"`
	Requests int64  `json:"requests"`

	// These describe the latest of them.
	Topic   string `json:"topic,omitempty"`   // That had the error. It may not exist.
	Address string `json:"address,omitempty"` // The host from which a login has failed.
	User    string `json:"user,omitempty"`    // Whose login has failed. It is empty for a name that no user has, which may be a password.
}

// Throttle is the effect of one quota on a client.
type Throttle struct {
	Quota   string  `json:"quota"`             // Such as "producer_byte_rate".
	Seconds float64 `json:"seconds"`           // The part of the window in which any of the client's connections was held back.
	Changed bool    `json:"changed,omitempty"` // The limit has changed since it caused the throttle.

	// These describe the rule. They are empty if it is gone, or if the asker may not describe quotas.
	Limit  float64 `json:"limit"`
	User   *string `json:"user"`   // As for `quota set --user`: "*" is the default, and nil means that the rule names no user.
	Client *string `json:"client"` // As for `quota set --client-id`.
}

// Flow is the traffic between a client and a topic.
type Flow struct {
	Topic         string `json:"topic"`
	Batches       int64  `json:"batches"` // Produced by Kafka clients, as are the records.
	Records       int64  `json:"records"`
	ProducedBytes int64  `json:"produced_bytes"` // As on the wire.
	StoredBytes   int64  `json:"stored_bytes"`   // As in one replica's log.
	// DecodedBytes is the part of ProducedBytes that arrived compressed and was stored decompressed, as DecodedStoredBytes.
	DecodedBytes       int64 `json:"decoded_bytes"`
	DecodedStoredBytes int64 `json:"decoded_stored_bytes"`
	FetchedBytes       int64 `json:"fetched_bytes"`
	// ColdBytes is the client's fraction of what was loaded from disk for the topic, by the bytes that it fetched while it was behind.
	ColdBytes int64 `json:"cold_bytes"`
}

// Topic is the clients' traffic in one topic on one node. Several may be named Others.
type Topic struct {
	Name          string `json:"name"`
	Internal      bool   `json:"internal"`   // The broker writes it for itself.
	Partitions    int    `json:"partitions"` // In the whole cluster.
	Leaders       int    `json:"leaders"`    // Partitions led here.
	Batches       int64  `json:"batches"`
	Records       int64  `json:"records"`
	ProducedBytes int64  `json:"produced_bytes"`
	FetchedBytes  int64  `json:"fetched_bytes"`
	Hottest       int32  `json:"hottest_partition"` // The partition here with the most produced bytes.
	HottestBytes  int64  `json:"hottest_bytes"`

	// These are empty if the asker may not describe the topic's configs.
	FlushMessages   int64 `json:"flush_messages"`   // 0 if no number of records forces an fsync.
	KeepsCompressed bool  `json:"keeps_compressed"` // compression.type is not uncompressed.
}

// Group is the progress of a consumer group.
type Group struct {
	ID        string     `json:"id"`
	Members   int        `json:"members"`
	Seconds   float64    `json:"seconds"` // The length of the window.
	Bookmarks []Bookmark `json:"positions"`
	Reads     bool       `json:"reads,omitempty"`   // Its offsets advance, which needs no member.
	Refused   bool       `json:"refused,omitempty"` // Its only trouble is a second program, whose commits are refused.

	// The coordinator has judged the group, from a history that is longer than the window.
	Verdict   string `json:"verdict"`
	Finding   Cause  `json:"finding,omitempty"`   // Set if the verdict is trouble.
	Undecided bool   `json:"undecided,omitempty"` // It looks wrong, but a verdict takes more time.
	Summary   string `json:"summary"`             // The predicate of a sentence about the group.
	Advice    string `json:"advice,omitempty"`
}

// Bookmark is a group's progress in one partition, in records.
type Bookmark struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Lag       int64  `json:"lag"`
	Produced  int64  `json:"produced"`
	// Committed is the progress, at the average rate, between the last two commits, which are CommitInterval apart. Both are
	// 0 without a commit in the window.
	Committed      int64   `json:"committed"`
	CommitInterval float64 `json:"commit_interval_seconds"`
	CommitAge      float64 `json:"commit_age_seconds"`

	// Uncommitted marks a partition that is assigned, and had no committed offset before the window. Only Produced is known of it.
	Uncommitted bool `json:"uncommitted,omitempty"`
}

// Rejoin is a running consumer that has lost its membership in a group and has joined anew. It also covers the time before the window.
type Rejoin struct {
	Group       string  `json:"group"`
	User        string  `json:"user"`
	Client      string  `json:"client"`
	Count       int     `json:"count"`
	Left        bool    `json:"left"`         // The last time it left by itself, and was not removed.
	PollSeconds float64 `json:"poll_seconds"` // Its max.poll.interval.ms.
	AgeSeconds  float64 `json:"age_seconds"`  // Since the last time.
}

// Transaction is an open transaction with records.
type Transaction struct {
	ID             string   `json:"transactional_id"`
	ProducerID     int64    `json:"producer_id"`
	Hanging        bool     `json:"hanging"`
	AgeSeconds     float64  `json:"age_seconds"`
	TimeoutSeconds float64  `json:"timeout_seconds"`
	Topics         []string `json:"topics"`
	Records        int64    `json:"records"` // From its first record to the high watermarks.
	Abort          string   `json:"abort"`   // The command that aborts it. It is empty once the transaction is decided.
}
