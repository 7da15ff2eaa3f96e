package progress

import "slices"

// Verdict is the outcome for a partition or a group.
type Verdict string

// The verdicts.
const (
	Current       Verdict = "current"
	Unknown       Verdict = "unknown"
	CatchingUp    Verdict = "catching_up"
	NoMember      Verdict = "no_member"
	Rebalancing   Verdict = "rebalancing"
	FallingBehind Verdict = "falling_behind"
	Skipped       Verdict = "skipped"
	Stuck         Verdict = "stuck"
)

// rank is higher for a worse verdict.
func (v Verdict) rank() int {
	return slices.Index([]Verdict{Current, Unknown, CatchingUp, NoMember, Rebalancing, FallingBehind, Skipped, Stuck}, v)
}

// Cause is the evidence behind a verdict, where that has several.
type Cause string

// The causes.
const (
	ShortHistory   Cause = "short_history"   // Unknown: too few commits have been seen.
	NoAnswer       Cause = "no_answer"       // Unknown: the partition's leader does not answer.
	NoCommit       Cause = "no_commit"       // Unknown: nothing was ever committed.
	Overdue        Cause = "overdue"         // Unknown: a commit is late, but not late enough for Stuck.
	Transaction    Cause = "transaction"     // Stuck: an open transaction holds back all that is unread.
	Unreadable     Cause = "unreadable"      // Stuck: the leader fails to read the partition.
	BeyondEnd      Cause = "beyond_end"      // Stuck: the committed offset lies beyond the end of the log.
	Restarts       Cause = "restarts"        // Stuck: consumers come and go without advancing.
	Repeats        Cause = "repeats"         // Stuck: a member keeps going back to records that it has read.
	Refused        Cause = "commits_refused" // Stuck: a consumer without a membership cannot commit, since the group has members.
	Rejoins        Cause = "rejoins"         // Rebalancing: a running consumer keeps losing its membership.
	Unassigned     Cause = "unassigned"      // NoMember: the members subscribe to the topic.
	Expiring       Cause = "expiring"        // NoMember: the consumers have stopped, and retention is near.
	OffsetExpiring Cause = "offset_expiring" // NoMember: the consumers have stopped, and their offset will soon be deleted.
	Refetches      Cause = "refetches"       // FallingBehind, CatchingUp: the same records are fetched again and again.
)

// The times on which verdicts depend, in seconds.
const (
	// patience is how long unread records may wait for a commit. Kafka Connect commits every 60 s.
	patience = 90
	// briskPatience replaces it while the reader commits at least twice in briskSpan, which shows that it lives and could commit.
	briskPatience = 30
	briskSpan     = 20
	// waitMax limits the time between commits that a consumer can be found to need. It gets twice that time. It replaces patience for
	// a consumer that has not been seen to commit more often.
	waitMax = 900
	// tolerance is how old the oldest unread record may be at a commit, in a partition that is current.
	tolerance = 5
	// rebalanceGrace is the pause in commits from which a partition counts as waiting for its group's rebalance.
	rebalanceGrace = 7
	// rebalancePatience is how long it may wait. One rebalance takes a session timeout, mostly 45 s, if a member was killed.
	rebalancePatience = 55
	// memory is how long a skip, or the trouble of a group whose members are gone, is still reported.
	memory = 900
	// expiryHorizon is how soon a consumer that catches up must be overtaken by retention for that to be trouble.
	expiryHorizon = 4 * 3600
	// warningMin is how long before a loss a group that has stopped is in trouble at least, if retention lasts twice as long.
	warningMin = 600
	// offsetHorizon is how long before its offset expires a group that has stopped is in trouble, unless a fifth of its time is shorter.
	offsetHorizon = 24 * 3600
	// abandonedAfter is for how long a group without consumers must have been losing records for that to be no trouble any more.
	abandonedAfter = 24 * 3600
	// stepMax limits what one round adds to a wait, since consumers cannot commit while the coordinator is frozen.
	stepMax = 30
)
