package meta

import "sync/atomic"

// Metrics count what the node does. All are safe to read at any time.
type Metrics struct {
	Proposals      atomic.Int64 // taken
	ProposalsBytes atomic.Int64
	Applied        atomic.Int64 // index of the last applied entry
	Writes         atomic.Int64 // of the log; synced where Options.Sync asks for it
	Snapshots      atomic.Int64 // taken since the start
	SnapshotBytes  atomic.Int64 // of the last one
	LogEntries     atomic.Int64 // since the last snapshot
	LogBytes       atomic.Int64
	Waiting        atomic.Int64 // proposals without an answer, at most the queue and one batch

	Term              atomic.Int64
	Commit            atomic.Int64 // index of the last entry known to be committed
	LeaderChanges     atomic.Int64 // leaders seen since the start
	Forwarded         atomic.Int64 // proposals sent to the leader, repeats included
	MessagesSent      atomic.Int64
	MessagesDropped   atomic.Int64 // because the queue to a member was full
	SnapshotsSent     atomic.Int64
	SnapshotsReceived atomic.Int64
	Audits            atomic.Int64 // state hashes of other voters that were compared with this node's
	AuditMismatches   atomic.Int64
}
