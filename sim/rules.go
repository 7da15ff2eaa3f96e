package main

const (
	leader     = "node/replica/leader.go"
	healerTask = "meta/controller/healertask.go"
	draft      = "meta/cluster/draft.go"
)

var (
	// sameRule marks a second place that enforces the rule of the row above. Each would make up for the other.
	sameRule = aim{}

	logAny            = aim{"log", ""}
	logCuts           = aim{"log", "^cut|pause|resets|^kill after"}
	logLoss           = aim{"log", "wipe|^power cut|^kill$|cut off"}
	logPower          = aim{"log", "^power cut"}
	logTornRot        = aim{"log", "rot in the journal|lost journal|rot in fsynced"}
	logTornRotOnAll   = aim{"log", "rot in every replica"}
	logRaftRot        = aim{"log", "rot in the Raft log of a bare majority"}
	logOldCopy        = aim{"log", "old copy|pause"}
	unnoticedRestore  = aim{"compaction", "unnoticed restore"}
	logSnapshots      = aim{"log", "old snapshots of all"}
	logLostSegment    = aim{"log", "lost first segment"}
	logRot            = aim{"log", "rot on several"}
	logFreshRot       = aim{"log", "fresh rot"}
	logUnclean        = aim{"log", "past a damaged log"}
	compactionRot     = aim{"compaction", "beside an uncompacted"}
	logMoves          = aim{"log", "reassignment"}
	logLastReplica    = aim{"log", "last in-sync"}
	logOnlyReplica    = aim{"log", "only replica"}
	logSickLinks      = aim{"log", "sick: lost link"}
	logSickDisks      = aim{"log", "sick: hung data"}
	logRefusals       = aim{"log", "sick: read-only|sick: disk quota"}
	logAllSlow        = aim{"log", "all disks"}
	mqttSickLinks     = aim{"mqtt", "sick: lost link"}
	logPauses         = aim{"log", "^pause"}
	ledgerDisks       = aim{"ledger", "hung disk|slow disk|^kill$"}
	chainDelays       = aim{"chain", "slow|late frames"}
	ledgerCrashes     = aim{"ledger", "^kill|cut off"}
	ledgerCopies      = aim{"ledger", "wipe|preferred"}
	ledgerDelays      = aim{"ledger", "late frames"}
	lostMarkers       = aim{"ledger", "markers lost"}
	compactionOldCopy = aim{"compaction", "old copy|preferred"}
	queueCrashes      = aim{"queue", "^kill|cut off"}
	queueRefusals     = aim{"queue", "dead letters"}
	growth            = aim{"growth", ""}
	mqttDamage        = aim{"mqtt", "damaged fresh"}
	mqttCrashes       = aim{"mqtt", "^kill|slow disk"}
	storeFaults       = aim{"tiering", "store"}
	storeRot          = aim{"tiering", "corrupts an object"}
	logFilled         = aim{"log", "records fill all"}
	sourceFaults      = aim{"mirror", "source|slow link"}
)

var rules = append([]rule{
	// Replication and elections.
	{"acks wait for the ISR", logAny, leader, "slices.Contains(l.state.ISR, f.NodeID)", asFalse},
	{"the watermark stands below min.insync", logAny, leader, "l.UnderMinISR()", asFalse},
	{"followers truncate", logAny, leader, "epoch != p.LastEpoch || epochEnd < p.Next", asFalse},
	{"the ELR keeps complete replicas", logLastReplica, draft, "d.transition.elr = without(union(d.transition.elr, d.ISR), isr...)", skipped},
	{"a replica that lost data is not eligible", logLoss, "meta/cluster/member.go", "d.disqualify(c.NodeID)", skipped},
	{"a restart begins a new leader epoch", logOnlyReplica, "meta/cluster/member.go", "d.Leader == c.NodeID", asFalse},
	{"a reboot lowers the evidence", logLoss, "engine/evidence.go", "level = min(level, Synced)", skipped},
	{"a restored node is not trusted", logOldCopy, "engine/evidence.go", "s.opts.MayBeRestored", asFalse},
	{"an old state volume holds retention", logOldCopy, "node/datadir/hold.go", "notedVersion(content) > noted", asFalse},
	{"a member outlives its state volume", aim{"log", "lost meta volume"}, "node/datadir/guards.go", "i < 0", asTrue},
	{"a node without a disk for records is fenced", aim{"log", "failed"}, "node/control/heartbeat.go", "a.o.Diskless()", asFalse},
	{"only an own registration is adopted", aim{"log", "cold backup"}, "engine/registration.go",
		"slices.Contains(w.file.Attempts, hex.EncodeToString(incarnation[:]))", asTrue},
	{"a refused start is no clean stop", aim{"log", "old snapshot|hasty"}, "engine/store.go", "s.evidence.closing()", skipped},
	{"a node that returns unfenced leaves its ISRs", unnoticedRestore, "node/member.go", "n.Health.PeersServe(ctx)", asFalse},
	{"a lost first segment is damage", logLostSegment, "engine/recoverevidence.go", "len(r.segments) == 0 ||\n",
		"len(r.segments) == 0 || r.segments[0].base > start && !%[2]s ||\n"},
	{"a recovered tail is fsynced", aim{"mqtt", "^kill$|^power cut of all|slow disk"}, "engine/ensure.go", "recovered.add(sh)", skipped},
	{"the log is durable up to its start", aim{"tiering", "power cut"}, "engine/retention.go",
		"!sh.checkpointedUpTo(list.segments[n], start)", "(%[1]s && (n > 0 || %[2]s))"},
	{"a snapshot file is fsynced", logPower, "meta/copy.go", "err = f.Sync()", skipped},
	{"the Raft log is fsynced", logPower, "meta/store.go", "syncLogs: o.Sync", "%[1]s && %[2]s"},
	{"a full follower follows the log start", logFilled, "node/replication/probe.go", "start < end && !damaged", asFalse},
	{"reassignment waits for new replicas", logMoves, "meta/cluster/reassign.go", "len(without(p.Adding(), p.ISR...)) > 0", asFalse},

	// Moves.
	{"a move stops before its disk is full", script("TestN144CopyStopsBeforeItsDiskIsFull"),
		"node/replication/fault.go", "p.shard().Store().NearlyFull()", asFalse},
	{"self-healing moves only what fits", script("TestN146HealingWithoutRoomSaysSo"), "meta/controller/healerplan.go", "!short.Empty()", asFalse},
	{"self-healing waits while several nodes are down", script("TestN146HealingWaitsWhileItCannotTell"), healerTask, "len(away) > 1", asFalse},
	{"self-healing waits for a node's return", script("TestN147HealingComesToRest"), healerTask, "r.patience(b) > 0", asFalse},

	// Damage that passes for a torn write.
	{"logs are compared after a power cut", logTornRot, "node/member.go", "evidence == datadir.Intact",
		"(%[1]s || evidence == datadir.Synced && image.AlwaysFsynced(topic, previous) && !%[2]s)"},
	{"the longest log is completed from cut tails", logTornRotOnAll, "node/control/salvage.go", "len(run.Stored) > 0 && cmp.Or",
		"(len(run.Stored) == 0 || %[2]s) && %[1]s"},
	{"a damaged Raft log elects no shorter one", logRaftRot, "meta/message.go", "l.withholds(from, m)", asFalse},
	{"a corrupt manifest leaves no gap", aim{"ledger", "rot in the index store"}, "diskio/lsm/manifest.go", "first > next", asFalse},

	// Snapshots of all nodes.
	{"the first election waits for a newer snapshot", logSnapshots, "meta/doubt.go", "o.Cluster.MayBeRestored", asFalse},
	{"an election without a member skips terms", logSnapshots, "meta/message.go", "l.skipsTerms(m)", asFalse},
	{"a node notices that the others went back", logSnapshots, "meta/message.go", "l.lacksApplied(m)", asFalse},
	{"a rollback without a reboot is found", logSnapshots, "node/member.go", "check.RolledBack(ctx, n.Image(), n.ID)", asFalse},
	{"logs are compared once starting brokers are back", logSnapshots, "node/control/elections.go",
		"slices.ContainsFunc(p.Replicas, starting)", asFalse},

	// The journal.
	{"a withdrawn segment is superseded", aim{"log", "failed disk|full disk"}, "engine/roll.go", "previous.mustRoll = true", skipped},
	{"a directory that exists is made durable", aim{"log", "wipe|^kill"}, "diskio/makedir.go",
		"if err := fsys.SyncDir(parent); errors.Is(err, syscall.EIO) {\n\t\t\treturn err\n\t\t}", skipped},
	{"the journal is replayed", logPower, "engine/journal/replay.go", "c.copyExtents(f, c.extents[s])",
		"func() error { if !%[2]s { return nil }; return %[1]s }()"},
	{"a failed writeback counts as a failed fsync", aim{"log", "failed writeback"}, "engine/writeback.go", "err != nil", asFalse},
	{"the journal is fsynced", logPower, "engine/journalstream.go", "err = f.Sync()", skipped},
	{"the journal continues a durable log", logPower, "engine/groupcommit.go", "c.followsDurable()", asTrue},
	{"the journal outlives unsynced segments", logPower, "engine/journalset.go", "group.add(seg.shard)", skipped},

	// Sick nodes.
	{"a stalled follower leaves early", logSickLinks, "node/replica/isr.go", "l.oddOneOut(f, now)", asFalse},
	{"a stalled directory frees the budget of requests", script("TestN148HungDirectoryDoesNotKeepTheBudgetOfRequests"),
		"node/health/disk.go", "m.starved()", asFalse},
	{"a stalled directory is evacuated", logSickDisks, "node/health/verdict/verdict.go", "d.Evacuated = true",
		"if !%[2]s { return nil }; %[1]s"},
	{"a directory that refuses writes gives way", logRefusals, "node/health/writable.go", "d.store.SetUnwritable(d.refusal)", skipped},
	{"a stall that all share moves nothing", logAllSlow, "node/health/verdict/verdict.go", "if p.DisksHealthy", "%[1]s || !%[2]s"},
	{"calls go around a lost link", mqttSickLinks, "node/rpc/relay.go", "c, err := e.dialRelay(ctx, nodeID)",
		"%[1]s; if err == nil && !%[2]s { c.Close(); c, err = nil, context.Canceled }"},

	// Idempotent producers and groups.
	{"a repeated batch is not stored", logAny, "engine/gather.go", "repeated != nil", asFalse},
	{"a repeated batch waits for the watermark", logCuts, "engine/watermark.go",
		"e.last < high", "(%[1]s || e.append.Duplicate && !%[2]s)"},
	{"sequences have no gaps", logCuts, "engine/producers.go", "h.BaseSequence != nextSequence(last, 1)", asFalse},
	{"groups with offsets are never evicted", logAny, "kafka/group/stored.go", "!g.hasData()", asTrue},
	{"OffsetFetch asks a quorum", logPauses, "kafka/coordinator/term.go", "s.node.Raft.Barrier(ctx) == nil", asTrue},

	// Transactions.
	{"OffsetFetch is stable", chainDelays, "kafka/groupapi/09_offset_fetch.go", "s.store.Unstable(id, p)", asFalse},
	{"a zombie cannot commit offsets", chainDelays, "kafka/group/txncommit.go",
		"func (g *classic) transactionalCommitter(req *Commit) error {",
		"%[1]s err := g.checked(req); if err != nil && !%[2]s { return nil }; return err };" +
			"func (g *classic) checked(req *Commit) error {"},
	{"a new coordinator resumes markers", ledgerCrashes, "kafka/txn/loading.go", "else if s.Phase.Decided()", "%[1]s && %[2]s"},
	{"markers follow the decision", ledgerDisks, "kafka/txn/end.go", "c.log.Settle(func() {\n\t\tapplied()",
		"if !%[2]s { applied(); c.writeMarkers(e); return }; %[1]s"},
	{"a later marker makes a verification ask the quorum", ledgerDelays, "kafka/txn/enrol.go", "c.o.Term() >= q.MemoryFrom", asTrue},
	{"markers void tickets", ledgerDelays, "engine/enrolment.go", "ticket.markers >= sh.producers.lastMarker(p)", asTrue},
	{"a verdict commits only what the decision covers", lostMarkers, "kafka/txn/judge.go", "e.covers(s)", asTrue},
	{"a marker ends only its own transaction", lostMarkers, "engine/enrolment.go",
		"sh.isOtherLocked(&sh.transactions.open[i], m.transactionEpoch(), m.Started)", asFalse},
	{"a new leader verifies open transactions", lostMarkers, "engine/enrolment.go", "!p.wroteFrom(start)", asFalse},
	{"truncation reopens transactions", ledgerCrashes, "engine/transactions.go", "x.first < end", asFalse},
	{"read_committed ends at the stable offset", ledgerCrashes, "kafka/01_fetch.go", "s.upTo = s.state.LastStable",
		"if s.upTo == s.state.LastStable || %[2]s { %[1]s }"},

	// Compaction, and old copies of compacted logs.
	{"compaction keeps the markers of kept records", ledgerCopies, "engine/compact/transactions.go",
		"p.transactions.retained[h.ProducerID] || p.transactions.isAborted(h)", asFalse},
	{"an old copy that missed tombstones is copied again", compactionOldCopy, leader, "p.Next < l.log.Purged()", asFalse},
	{"a follower below the log start begins again", compactionOldCopy, leader, "p.Next < start", asFalse},

	// Repairing.
	{"damage is repaired", logRot, "engine/collector.go", "verdict == patch.Usable", asFalse},
	{"a patch is as compacted as its log", compactionRot, "engine/patch/patch.go", "from < l.Level() && o.Cleaned < l.Level()", asFalse},
	{"no placeholder is stored above the high watermark", logFreshRot, "engine/collector.go", "c.found && c.uncommitted", asFalse},
	{"a streamed record is verified before its end", script("TestE35StreamedRecordSurvivesColdPagesButNoWrongBit"),
		"kafka/oversizeread.go", "r.sum != r.payloads[r.index].sum", asFalse},
	{"damage that is not committed is not copied", logFreshRot, "node/replication/damage.go", "s.awaitsSuccessor(job.id, job.shard, d)", asFalse},
	{"the only copy stays set aside", logUnclean, "engine/discard.go", "len(parts) == 0:", "len(parts) == 0 || failure == nil && !pending && d.moved == nil && parts[0].Epoch >= 0 && !%[2]s:"},
	{"a moved log waits to be verified", aim{"log", "change of replicas"}, "node/reconciler.go", "r.moved[id] = true", skipped},
	{"a moved log waits to be verified", sameRule, "node/reconciler.go", "p != nil && current {", "p != nil && current && !%[2]s { return engine.FateDeleted } else if %[1]s"},
	{"unreadable is not lost", aim{"compaction", "cannot be opened"}, "engine/collector.go", "c.unreadable || c.damage.Unreadable", asFalse},
	{"unreadable is not lost", sameRule, "engine/damage.go", "return !ok", "%[1]s && %[2]s"},
	{"the log is replayed behind damage", aim{"ledger", "index rebuild"}, "engine/recoverdamage.go", "stored = replayable(&e, stored); stored != nil",
		"stored = replayable(&e, stored); !%[2]s { scan.position, scan.next = e.To, e.End; continue } else if stored != nil"},
	{"a gap has the markers of its transactions", aim{"ledger", ""}, "engine/ondisk/lost.go", "markers[o.Offset] = o", skipped},

	// Retention.
	{"recovery dates a segment late", aim{"compaction", "^kill"}, "engine/recovershard.go",
		"s.lastWritten.Store(max(s.lastWritten.Load(), r.writtenBy(i)))", skipped},
	{"a record without a timestamp ages from its append", aim{"compaction", "^kill"}, "engine/segment.go",
		"s.shard.undated.overlaps(s.base, s.next.Load())", asFalse},

	// Queues.
	{"an acknowledgement waits until it is stored", queueCrashes, "kafka/delivery/partition.go", "p.durable >= int64(t)", asTrue},
	{"only the holder of a record may acknowledge it", queueCrashes, "node/queue/acknowledge.go",
		"(r.state != acquired || r.owner != owner)", asFalse},
	{"a record waits for its dead letter", queueRefusals, "kafka/delivery/deadletters.go",
		"due, err = p.sendLetters(due, c)", "all := due; %[1]s; if err != nil && !%[2]s { due, err = all, nil }"},
	{"an added partition begins at its first record", growth, "kafka/group/shareoffsets.go",
		"func fromFirstRecord(consumer.Topic, int32) int64 {", "%[1]s if !%[2]s { return -1 };"},

	// MQTT.
	{"a QoS 2 message in doubt is looked up", mqttCrashes, "mqtt/client/exactlyonce.go", "recognition != session.InDoubt", asTrue},
	{"PUBCOMP waits until the session is stored", mqttCrashes, "mqtt/session/inbound.go", "c.Gate()", skipped},
	{"subscribers wait for a whole replica", mqttDamage, "node/partition/leader.go", "l.client.node.AwaitsRepair(log.Shard, p.Next)", asFalse},

	// Tiering and the object store.
	{"only verified records are evicted", storeRot, "node/tier/eviction.go", "s.storeHas(p, l, &p.receipts, from, end)", asTrue},
	{"only verified records are evicted", sameRule, "node/tier/room.go", "uploaded = at.verifiedEnd(uploaded)",
		"if at.verifiedEnd(uploaded) < uploaded && %[2]s { %[1]s }"},
	{"only verified records are evicted", sameRule, "node/tier/verification.go", "run.Match(from, e.End, listed)", asTrue},
	{"a moved log outlasts the eviction of its records", storeRot, "node/tier/moved.go", "v.Verified = stored", skipped},
	{"a downloaded log may lack tombstones", aim{"disaster", ""}, "node/tier/prepare.go", "defer shard.RaisePurged(t.End)", skipped},
	{"an upload needs the store's receipt", storeFaults, "objstore/s3.go", "etagIs(receipt.ETag, sum)", asTrue},

	// The mirror.
	{"a promotion waits for the copy", sourceFaults, "mirror/await.go",
		"why = lacks(t, r)", "if %[1]s; why != \"\" && !%[2]s { why = \"\" }"},
	{"a promotion waits for the copy", sameRule, "mirror/promote.go", "last.matches(p.topics, leaders)",
		"func() error { err := %[1]s; if err != nil && !%[2]s { return nil }; return err }()"},
	{"inherited defaults outlast a replacement of the configs", sourceFaults, "meta/config/inherited.go", "next[name] = value", skipped},
}, wakeUps...)

// rare lists the rules that a batch of 100 seeds does not reliably reach.
var rare = []string{
	"an old state volume holds retention", "a member outlives its state volume", "a node without a disk for records is fenced",
	"the only copy stays set aside",
	"the longest log is completed from cut tails", "a damaged Raft log elects no shorter one",
	"a later marker makes a verification ask the quorum",
	"markers void tickets", "an old copy that missed tombstones is copied again", "only the holder of a record may acknowledge it",
	"a stall that all share moves nothing", "a node that returns unfenced leaves its ISRs", "a lost first segment is damage",
	"subscribers wait for a whole replica", "a patch is as compacted as its log", "damage that is not committed is not copied",
	"no placeholder is stored above the high watermark", "a failed writeback counts as a failed fsync", "a corrupt manifest leaves no gap",
	"unreadable is not lost", "the log is replayed behind damage", "a gap has the markers of its transactions",
	"the first election waits for a newer snapshot", "a node notices that the others went back", "a rollback without a reboot is found",
	"logs are compared once starting brokers are back",
}
