package meta

import "sync/atomic"

// Metrics holds the node's counters and gauges. All are safe to read at any time.
type Metrics struct {
	Proposals      atomic.Int64 // proposals accepted
	ProposalsBytes atomic.Int64
	Applied        atomic.Int64 // index of the last applied entry
	Writes         atomic.Int64 // log writes, each fsynced if Options.Sync is set
	Snapshots      atomic.Int64 // snapshots taken since startup
	SnapshotBytes  atomic.Int64 // size of the last snapshot
	LogEntries     atomic.Int64 // entries since the last snapshot
	LogBytes       atomic.Int64
	Waiting        atomic.Int64 // proposals without an answer, at most the queue and one batch
	StepMax        atomic.Int64 // CPU time of the longest step of the loop since startup ended, in nanoseconds

	Term              atomic.Int64
	Commit            atomic.Int64 // index of the last entry known to be committed
	LeaderChanges     atomic.Int64 // leaders seen since startup
	LeaderHandovers   atomic.Int64 // the LeaderChanges after which the previous leader stopped cleanly
	Forwarded         atomic.Int64 // proposals sent to the leader, including retries
	MessagesSent      atomic.Int64
	MessagesDropped   atomic.Int64 // because the queue to a member was full
	SnapshotsSent     atomic.Int64
	SnapshotsReceived atomic.Int64
	Audits            atomic.Int64 // state hashes of other voters that were compared with this node's
	AuditMismatches   atomic.Int64
}
