package meta

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Machine is a state machine that is replicated by the group. It must be deterministic: the same commands
// in the same order give the same state and the same results on every node and on every replay. All calls
// come from one goroutine.
type Machine interface {
	// Apply applies one command and returns what its proposer gets. It does not keep the slice. A refusal is
	// a result. An error is only for a command that cannot be read, and stops the node, as a panic does: going
	// on would let this node's state differ from that of others.
	Apply(command []byte) (result []byte, err error)
	// Snapshot appends the whole state to dst.
	Snapshot(dst []byte) ([]byte, error)
	// Restore replaces the state by that of a snapshot. It does not keep the slice.
	Restore(snapshot []byte) error
}

// CommandBytesMax bounds one command.
const CommandBytesMax = 64 << 20

// Options configure a Node. EnsureDefaults fills what is zero, Validate reports every fault at once.
type Options struct {
	Dir       string // of the group's log and state; made if missing
	FS        vfs.FS // default: the operating system's
	NodeID    int32  // 0 or more; the directory remembers it
	ClusterID string // empty: that of the directory, a new one for a new directory
	Machines  map[uint8]Machine
	Sync      bool // sync the log before a proposal is answered
	Logger    *slog.Logger
	// Watch, where set, is given Node.Waiting early: Open waits too.
	Watch func(waiting func() error)

	// SnapshotEntries and SnapshotBytes are how long the log gets before a snapshot of the machines
	// replaces it; default 10,000 entries and 4 MiB. A log shorter than the last snapshot is kept in any
	// case, so that large states are not written again and again.
	SnapshotEntries int
	SnapshotBytes   int64

	// Cluster is nil for a broker alone. With it, Enroll decides NodeID and ClusterID.
	Cluster *ClusterOptions
	// Member tells RepairDir that the directory is a cluster member's, even if what would show that is damaged.
	Member bool

	recovery   uint64 // become the only voter, under this recovery epoch
	onRecovery func()
	anyNode    bool // take the node id of the directory
	wholeLog   bool // also apply the entries beyond the stored commit index, which lags on a member
	used       bool // the directory is no new one
}

// ClusterOptions make a node one of several.
type ClusterOptions struct {
	Transport Transport
	// Enroll is called once by Open with what the directory holds, and returns who the node is. It may block.
	Enroll func(stored Identity) (Enrollment, error)

	Tick          time.Duration // default 100 ms; an election begins after 10 to 20
	SilenceMax    time.Duration // after which a learner replaces a voter; default 5 minutes
	AuditInterval time.Duration // between comparisons of the nodes' states; default 1 minute
}

// Enrollment is a node's place in its cluster. For a new directory it is what Admit returned or, to found a cluster, one without
// ClusterID and Member.ID.
type Enrollment struct {
	ClusterID string
	Recovery  uint64
	Member    Member
	Founding  bool // of a founder: the cluster is incomplete until it has three voters
}

// EnsureDefaults fills what is zero.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if c := o.Cluster; c != nil {
		c.Tick = cmp.Or(c.Tick, 100*time.Millisecond)
		c.SilenceMax = cmp.Or(c.SilenceMax, 5*time.Minute)
		c.AuditInterval = cmp.Or(c.AuditInterval, time.Minute)
	}
	if o.SnapshotEntries == 0 {
		o.SnapshotEntries = 10_000
	}
	if o.SnapshotBytes == 0 {
		o.SnapshotBytes = 4 << 20
	}
}

// Validate reports every fault at once.
func (o *Options) Validate() error {
	var faults []error
	if o.Dir == "" {
		faults = append(faults, errors.New("no directory"))
	}
	if o.NodeID < 0 {
		faults = append(faults, fmt.Errorf("node id %d is negative", o.NodeID))
	}
	if len(o.Machines) == 0 {
		faults = append(faults, errors.New("no machine"))
	}
	if o.Machines[rosterMachine] != nil {
		faults = append(faults, fmt.Errorf("machine number %d is reserved", rosterMachine))
	}
	if o.Cluster != nil && !o.Sync {
		faults = append(faults, errors.New("millrace.meta.fsync=false is not allowed in a cluster, where a forgotten vote can elect two leaders: remove the setting"))
	}
	if o.SnapshotEntries < 0 || o.SnapshotBytes < 0 {
		faults = append(faults, errors.New("snapshot limits are negative"))
	}
	if len(faults) > 0 {
		return fmt.Errorf("meta options: %w", errors.Join(faults...))
	}
	return nil
}
