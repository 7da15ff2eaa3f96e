package meta

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
)

// Machine is a state machine that is replicated by the group. It must be deterministic: the same commands
// in the same order give the same state and the same results on every node and on every replay. Apply, View and install
// are called from one goroutine, which also keeps the group alive, so each must be quick.
type Machine interface {
	// Apply applies one command and returns the result for its proposer. It must not retain the slice. A refused command is
	// reported in the result. An error is only for a command that cannot be decoded. Like a panic it fails the node, because
	// continuing would let this node's state diverge from the others.
	Apply(command []byte) (result []byte, err error)
	// View returns the present state, at a cost that does not grow with it. Other goroutines then encode it, any number of times and
	// while Apply goes on. Equal states give equal bytes.
	View() io.WriterTo
	// Load decodes what a view has written, on any goroutine and without changing the machine. install then replaces the machine's
	// state with the result. Neither retains the slice.
	Load(state []byte) (install func(), err error)
}

// CommandBytesMax is the maximum size of one command.
const CommandBytesMax = 64 << 20

// Options configure a Node. EnsureDefaults fills in the fields that are zero.
type Options struct {
	Dir       string // Holds the log and the state; created if missing.
	FS        vfs.FS // Defaults to the operating system's file system.
	NodeID    int32  // 0 or more; stored in the directory.
	ClusterID string // If empty, the directory's ID is used, or a new one is generated.
	Machines  map[uint8]Machine
	Sync      bool // Whether the log is fsynced before a proposal is answered.
	Logger    *slog.Logger
	// Watch, if set, receives Node.Waiting before the store is opened, because Open itself may wait for disk space.
	Watch func(waiting func() error)

	// SnapshotEntries and SnapshotBytes are the log length at which a snapshot of the machines replaces the log. They default
	// to 10,000 entries and 4 MiB. A log that takes less memory than half of the last snapshot is always kept, so that a large
	// state is not rewritten too often.
	SnapshotEntries int
	SnapshotBytes   int64
	// SnapshotFiles reports whether the feature level of the applied state allows snapshot files; by default it never does. They
	// are used for a state above SnapshotInlineBytes, which defaults to 512 KiB.
	SnapshotFiles       func() bool
	SnapshotInlineBytes int64

	// Cluster is nil for a standalone broker. If it is set, Enroll determines NodeID and ClusterID.
	Cluster *ClusterOptions
	// Member tells RepairDir that the directory belongs to a cluster member, even if the files that would show this are
	// damaged.
	Member bool

	recovery   uint64 // become the only voter, under this recovery epoch
	onRecovery func() // may change the machines before a recovery saves them
	anyNode    bool   // use the node ID stored in the directory
	wholeLog   bool   // also apply the entries beyond the stored commit index, which lags on a member
	used       bool   // the directory is known not to be new

	cutUnreadable bool // a clone ends each file at its first unreadable sector
}

// ClusterOptions configure a Node as a member of a cluster.
type ClusterOptions struct {
	Transport Transport
	// Enroll is called once by Open with the identity stored in the directory, and returns the node's enrollment. It may block.
	Enroll func(stored Identity) (Enrollment, error)

	Tick          time.Duration // Default 100 ms. An election begins after 10 to 20 ticks.
	SilenceMax    time.Duration // How long a voter may be silent before a learner replaces it; default 5 minutes.
	AuditInterval time.Duration // Time between comparisons of the nodes' states; default 1 minute.

	// MayBeRestored says that the directory may be a snapshot of a running node, which looks like a power failure. The node then waits
	// longer for all voters before it helps to elect a leader.
	MayBeRestored bool
	// ReplaceSlowLeader starts an election if the leader's answers are late, although its heartbeats arrive.
	ReplaceSlowLeader bool
	// Stopped, if set, reports whether a node has begun a clean stop and has not returned since, or is in maintenance. Such a
	// node votes only if no other can. It must not block.
	Stopped func(nodeID int32) bool
}

// Enrollment identifies a node within its cluster. For a new directory it holds the result of Admit or, to found a cluster,
// leaves ClusterID and Member.ID unset.
type Enrollment struct {
	ClusterID string
	Recovery  uint64
	Member    Member
	Founding  bool // Set by a founder whose cluster is incomplete until it has three voters.
}

// EnsureDefaults sets the fields that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = lsm.HostFS()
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
	if o.SnapshotFiles == nil {
		o.SnapshotFiles = func() bool { return false }
	}
	o.SnapshotInlineBytes = cmp.Or(o.SnapshotInlineBytes, memTableBytes/2)
}

// prepareOffline sets the options for work on a directory as it is found: any node and cluster may own it, and it is checked for
// lost entries whatever the broker's own setting.
func (o *Options) prepareOffline() {
	o.EnsureDefaults()
	o.Sync = true
	o.anyNode = true
	o.ClusterID = ""
}

// Validate reports all invalid options in one error.
func (o *Options) Validate() error {
	var faults []error
	if o.Dir == "" {
		faults = append(faults, errors.New("no directory"))
	}
	if o.NodeID < 0 {
		faults = append(faults, fmt.Errorf("node id %d is negative", o.NodeID))
	}
	if len(o.Machines) == 0 {
		faults = append(faults, errors.New("no state machine is registered"))
	}
	if o.Machines[rosterMachine] != nil {
		faults = append(faults, fmt.Errorf("machine number %d is reserved", rosterMachine))
	}
	if o.Cluster != nil && !o.Sync {
		faults = append(faults, errors.New("millrace.meta.fsync=false is not allowed in a cluster, where a forgotten vote "+
			"can elect two leaders: remove the setting"))
	}
	if o.SnapshotEntries < 0 || o.SnapshotBytes < 0 {
		faults = append(faults, errors.New("snapshot limits are negative"))
	}

	if len(faults) > 0 {
		return fmt.Errorf("meta options: %w", errors.Join(faults...))
	}
	return nil
}
