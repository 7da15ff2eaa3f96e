package main

var (
	logAny            = aim{"log", ""}
	logCuts           = aim{"log", "^cut|pause|resets|^kill after"}
	logLoss           = aim{"log", "wipe|^power cut|^kill$|cut off"}
	logPower          = aim{"log", "^power cut"}
	logSnapshots      = aim{"log", "old snapshots of all"}
	logLostSegment    = aim{"log", "lost first segment"}
	logRot            = aim{"log", "rot on several"}
	logUnclean        = aim{"log", "past a damaged log"}
	compactionRot     = aim{"compaction", "beside an uncompacted"}
	logLastReplica    = aim{"log", "last in-sync"}
	logSickDisks      = aim{"log", "sick: hung data"}
	logAllSlow        = aim{"log", "all disks"}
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
	storeRot          = aim{"tiering", "corrupts an object"}
	cutTailRestart    = aim{"log", "last copy in a cut tail|crash at the start"}
	cutTailDiscard    = aim{"log", "last copy in a cut tail|files are discarded"}
	emptiedRestart    = aim{"tiering", "is emptied|outage and a restart"}
	badObjectRestart  = aim{"tiering", "one replica reads|outage and a restart"}
	lostCommits       = aim{"tiering", "before a commit"}
	specimenRot       = aim{"growth", "^corruption of|^corruption and an"}
	chainForms        = script("TestO90ChainInAnotherFormIsRenewedOnlyForRemovedRecords")
	logFilled         = aim{"log", "records fill all"}
	sourceFaults      = aim{"mirror", "source|slow link"}
	ownLogs           = script("TestVerdictsHaveTheFiguresOfEachPartitionsOwnLog")
	compressionCut    = script("TestStoreKeepsOneWholeCopyWhenCompressionLosesPower")
	cutInChunk        = script("TestStoreTruncatesInsideAChunk")
	shippedChunks     = script("TestStoreContinuesBehindTheChunksOfItsLeader")
)

var rules = append([]rule{
	// Replication and elections.
	{"acks wait for the ISR", logAny},
	{"the watermark stands below min.insync", logAny},
	{"followers truncate", logAny},
	{"the ELR keeps complete replicas", logLastReplica},
	{"a replica that lost data is not eligible", logLoss},
	{"a restart begins a new leader epoch", script("TestOnlyReplicaThatReturnsUnfencedReusesOffsetsInANewEpoch")},
	{"a reboot lowers the evidence", logLoss},
	{"a restored node is not trusted", script("TestV82RefusedOldCopyIsNotTrustedAfterItsStateIsMovedAway")},
	{"an old state volume holds retention", script("TestStateVolumeThatIsOldDeletesNoRecord")},
	{"a member outlives its state volume", script("TestStateVolumeThatIsLostIsRebuilt")},
	{"a node without a disk for records is fenced", script("TestStateVolumeAloneLeadsNoNewPartition")},
	{"only an own registration is adopted", aim{"log", "cold backup"}},
	{"a refused start is no clean stop", script("TestV82RefusedOldCopyIsNotTrustedAfterItsStateIsMovedAway")},
	{"a node that returns unfenced leaves its ISRs", script("TestFollowerRestoredUnnoticedDoesNotSucceedItsLeader")},
	{"a lost first segment is damage", logLostSegment},
	{"a recovered tail is fsynced", script("TestRecordWhoseFsyncAKillPreventedIsDurableOnceItIsServed")},
	{"the log is durable up to its start", script("TestT59StoreKnowsTheSequencesOfDeletedRecordsAfterAPowerCut")},
	{"a snapshot file is fsynced", logPower},
	{"the Raft log is fsynced", logPower},
	{"a full follower follows the log start", logFilled},
	{"reassignment waits for new replicas", script("TestReassignmentKeepsTheOldReplicaUntilAllNewOnesAreInSync")},

	// Moves.
	{"a full leader stays if no replica has room", script("TestV140LeaderStaysWhenAllDisksAreFull")},
	{"a new leader's watermark is not vouched for", script("TestV17DeleteRecordsCommandFreesAFullClusterWithAnUncommittedTail")},
	{"a move stops before its disk is full", script("TestN144CopyStopsBeforeItsDiskIsFull")},
	{"self-healing moves only what fits", script("TestN146HealingWithoutRoomSaysSo")},
	{"self-healing waits while several nodes are down", script("TestN146HealingWaitsWhileItCannotTell")},
	{"self-healing waits for a node's return", script("TestN147HealingComesToRest")},
	{"a replica that advances is not replaced", script("TestN173SlowReplicaIsNotReplaced")},
	{"followers are not blamed for their leader", script("TestN180HealingNamesALeaderThatCannotBeReached")},
	{"a copy to a disk that refuses it is cancelled", script("TestN174HealingLeavesADiskThatBeginsToRefuseItsCopies")},
	{"a crash loop does not restart the delay", script("TestN175CrashLoopIsReplaced")},
	{"the delay outlasts a controller", script("TestN175DelayOutlastsChangingControllers")},
	{"self-healing never overrides an operator", script("TestN176HealingNeverOverridesAnOperator")},
	{"reassignment keeps the redundancy", script("TestN178ReassignmentKeepsACopyWhileItsTargetIsDown")},

	// Damage that passes for a torn write.
	{"logs are compared after a power cut", script("TestV30BitInTheLeadersJournalLosesNoRecord")},
	{"the longest log is completed from cut tails", script("TestV42StaleSectorHidesNoRecordOfACutTail")},
	{"a cut tail outlives its segment", script("TestV37CutTailOutlivesAnEvictionAndAPowerCut")},
	{"a cut tail outlives the next start", cutTailRestart},
	{"a start takes over the cut files of the last", cutTailDiscard},
	{"a shard without a role does not lead", script("TestV42CutTailOutlivesRetentionWhileItsNodeWaitsForOthers")},
	{"stale sectors hide no append of a cut tail", script("TestV42StaleSectorHidesNoRecordOfACutTail")},
	{"the ISR of a previous run lets no copy go", script("TestV42CutTailOutlivesASlowRegistration")},
	{"a damaged Raft log elects no shorter one", script("TestV35BitInTheRaftLogLosesNoChange")},
	{"a wrong length is no interrupted write", script("TestV134WrongLengthAfterAKillDoesNotPassForAnInterruptedWrite")},
	{"a cut that padding explains is in doubt", script("TestV134WrongBitInAnAppendThatEndsInZerosDoesNotPassForAnInterruptedWrite")},
	{"a corrupt manifest leaves no gap", script("TestK05CorruptManifestForgetsNoAbortAndNoProducer")},

	// Snapshots of all nodes.
	{"the first election waits for a newer snapshot", script("TestV110ElectionWaitsForTheNewestSnapshotThatStartsLast")},
	{"an election without a member skips terms", script("TestV110SnapshotThatIsOneElectionAheadNoticesThatItStartsTooLate")},
	{"a node notices that the others went back", script("TestV110SnapshotThatStartsTooLateNamesTheRecipeThatKeepsItsRecords")},
	{"a rollback without a reboot is found", logSnapshots},
	{"logs are compared once starting brokers are back", script("TestV110NewestSnapshotKeepsItsRecordsOutsideTheISRAndAfterASlowStart")},

	// The journal.
	{"a withdrawn segment is superseded", script("TestV83FailedWriteThatRollsLosesNothing")},
	{"a directory that exists is made durable", script("TestStoreMakesADirectoryDurableThatAnOperatorHasJustMade")},
	{"the journal is replayed", logPower},
	{"a failed writeback counts as a failed fsync", script("TestStoreAcknowledgesNothingBehindAFailedWriteback")},
	{"the journal is fsynced", logPower},
	{"the journal continues a durable log", script("TestStoreJournalsNothingBehindAnUnsyncedSegment")},
	{"a journal entry begins where the log is durable", script("TestAcksAllBehindAcksOneUsesTheJournalAndSurvivesPowerCuts")},
	{"the journal takes only intact appends", script("TestStoreJournalsNoEarlierAppendThatItCannotVerify")},
	{"the journal outlives unsynced segments", script("TestJournalIsRetiredWithoutRestsWhenSpaceIsShort")},

	// Two copies, or else an fsync.
	{"three replicas need two in sync by default", script("TestThreeReplicasAtTheirDefaultsRefuseAcksAllWithOneCopy")},
	{"a lone replica fsyncs before it acknowledges", script("TestSingleBrokerAtItsDefaultsKeepsAcksAllThroughPowerCuts")},
	{"a lone replica fsyncs the original of a repeated batch", script("TestRetryOfABatchWhoseFsyncAKillPreventedSurvivesAPowerCut")},
	{"an append that loses its follower waits for an fsync", script("TestAppendThatLosesItsLastFollowerWaitsForAnFsync")},
	{"the last in-sync replica fsyncs its log", script("TestRecordsOfTwoCopiesAreFsyncedWhenOneStops")},
	{"PUBACK waits for the fsync of a lone replica", script("TestPubackOfASingleBrokerSurvivesAPowerCutAndQoS0CostsNoFsync")},

	// Load.
	{"a needed follower stays while it advances", script("TestRush")},
	{"a needed follower joins while it advances", script("TestN191ConsumersGoOnWhenOutrunFollowersReturn")},
	{"a stop waits for a backlog", script("TestN200StopKeepsABacklogAndServesOtherPartitions")},
	{"a backlog stops growing before a stop", script("TestN200StopKeepsABacklogAndServesOtherPartitions")},
	{"a stop refuses no light partition", script("TestN200StopKeepsABacklogAndServesOtherPartitions")},
	{"a stop waits for no follower that hangs", script("TestN200StopWaitsForNoFollowerThatHangs")},
	{"a full leader stays until its backlog is copied", script("TestN202DiskThatAFloodHasFilledIsFreedUnaided")},
	{"an outrun follower spares no node", script("TestN201BacklogDelaysAPatientStopAndNoRollingRestart")},
	{"a pull that waits for its turn advances", script("TestN191BurstOnManyPartitionsLeavesTheMinimumInSync")},

	// Sick nodes.
	{"a stalled follower leaves early", script("TestN92FencedFollowerIsNotCalledHealthy")},
	{"a stalled directory frees the budget of requests", script("TestN148HungDirectoryDoesNotKeepTheBudgetOfRequests")},
	{"a stalled directory is evacuated", logSickDisks},
	{"a directory that refuses writes gives way", script("TestV51DirectoryThatRefusesWritesTakesNoOtherWithIt")},
	{"a stall that all share moves nothing", logAllSlow},
	{"calls go around a lost link", script("TestMQTTSubscriberIsServedAroundALostLink")},

	// Idempotent producers and groups.
	{"a repeated batch is not stored", logAny},
	{"a repeated batch waits for the watermark", logCuts},
	{"sequences have no gaps", logCuts},
	{"no batch overtakes the first", script("TestD26SecondBatchReachesTheNewLeaderBeforeTheFirst")},
	{"an election opens the retry window", script("TestD26SecondBatchReachesTheNewLeaderBeforeTheFirst")},
	{"a refused producer is remembered", script("TestD27SecondBatchFollowsOneThatTheLeaderHasRefused")},
	{"a failed write opens the retry window", script("TestD27SecondBatchFollowsOneThatTheLeaderHasRefused")},
	{"every retriable refusal is noted", script("TestD27SecondBatchFollowsOneThatALongStandingLeaderHasRefused")},
	{"a leader without a lease notes refusals", script("TestD27SecondBatchFollowsOneThatALongStandingLeaderHasRefused")},
	{"a move opens the retry window", script("TestD27SecondBatchFollowsItsPartitionToAnotherDirectory")},
	{"groups with offsets are never evicted", script("TestG28GroupsFillTheirBudgetAndTheCoordinatorDies")},
	{"OffsetFetch asks a quorum", logPauses},

	// Verdicts on consumers.
	{"a leader's answer goes to its question", ownLogs},
	{"a leader answers from the partition's own log", ownLogs},
	{"each log is described anew", ownLogs},
	{"a bookmark stays with its partition", ownLogs},

	// Transactions.
	{"OffsetFetch is stable", chainDelays},
	{"a zombie cannot commit offsets", chainDelays},
	{"a new coordinator resumes markers", ledgerCrashes},
	{"markers follow the decision", ledgerDisks},
	{"a later marker makes a verification ask the quorum", script("TestT60CoordinatorWithoutAQuorumVerifiesUnlessThePartitionKnowsALaterOne")},
	{"markers void tickets", ledgerDelays},
	{"a verdict commits only what the decision covers", lostMarkers},
	{"a marker ends only its own transaction", lostMarkers},
	{"a new leader verifies open transactions", lostMarkers},
	{"truncation reopens transactions", script("TestStoreStoresAMarkerAgainThatWasTruncated")},
	{"read_committed ends at the stable offset", ledgerCrashes},

	// Compaction, and old copies of compacted logs.
	{"compaction keeps the markers of kept records", ledgerCopies},
	{"compaction keeps the last append", script("TestE36EveryReplicaKeepsALastTombstoneUntilARecordFollows")},
	{"a fetch reads on to a record", script("TestE41ResponseHasARecordIfTheLogHasOne")},
	{"an old copy that missed tombstones is copied again", script("TestO69OldCopiesFollowADownloadWithoutDeletedKeys")},
	{"a follower below the log start begins again", compactionOldCopy},

	// Repairing.
	{"damage is repaired", logRot},
	{"a patch is as compacted as its log", compactionRot},
	{"a compacted log is known as such after a crash", script("TestCopyThatWasCompactedJustBeforeAKillRepairsItsSuccessors")},
	{"no placeholder is stored above the high watermark", script("TestStoreRepairsWithNoPlaceholderAboveTheHighWatermark")},
	{"a streamed record is verified before its end", script("TestE35StreamedRecordSurvivesColdPagesButNoWrongBit")},
	{"damage that is not committed is not copied", script("TestV75DamagedRecordIsNotAcknowledged")},
	{"the only copy stays set aside", logUnclean},
	{"a moved log waits to be verified", aim{"log", "change of replicas"}},
	{"unreadable is not lost", script("TestV102WrongOwnerOnEveryReplicaIsNamedAndHeals")},
	{"the log is replayed behind damage", script("TestStoreFindsAnOpenTransactionBehindDamageWhenItRebuildsItsIndex")},
	{"a gap has the markers of its transactions", script("TestV130NewReplicaHidesAbortedRecordsBeforeAGap")},

	// Compression at rest.
	{"a checkpoint lies behind what is compressed", compressionCut},
	{"an early roll brings no early compaction", script("TestEarlyRollLeavesTheNewestValuesUncompacted")},
	{"only a segment's end is extended", cutInChunk},
	{"a chunk ends with its segment", cutInChunk},
	{"a damaged chunk is no padding", script("TestStoreReportsADamagedChunkAtTheEndOfItsLog")},
	{"a damaged chunk is no torn write", script("TestStoreLosesOnlyTheDamagedChunkWhenItRebuildsItsIndex")},
	{"a checkpoint outlives its empty segment", script("TestStoreResumesAtChunksThatFollowAnEarlyRoll")},
	{"an unreadable footer hides no other chunk", script("TestStoreLosesOnlyTheChunksOfABadSector")},
	{"an extension may be newer than the index store", script("TestStoreFindsAnExtensionThatAnOldIndexStoreLacks")},
	{"what waits for compression pushes nothing out", script("TestDiskWithRoomKeepsTheLimitInFinalSizes")},
	{"an early roll gives retention nothing to delete", script("TestEarlyRollGivesRetentionNoKeyThatCompactionWouldKeep")},
	{"a segment is compressed before it is trimmed", script("TestStoreTrimsALargeSegmentToALoweredLimit")},
	{"a compressed segment takes no appends", shippedChunks},
	{"only regular chunks are stored as they are", shippedChunks},
	{"the next generation is fsynced before its swap", compressionCut},
	{"the directory is fsynced before a swap", compressionCut},
	{"a start removes the file of a merged segment", compressionCut},
	{"only committed records are compressed", script("TestStoreCompressesOnlyCommittedRecords")},

	// Appends in mixed forms.
	{"the tier compares canonical forms", lostCommits},
	{"a large record gets its codec again", script("TestE42RecordBeyondTheTopicsLimitGetsItsCodecAgain")},
	{"a footer has the size of the unpacked chunk", aim{"tiering", ""}},
	{"unpacking changes a segment's log size", logAny},
	{"another form is not written in place", specimenRot},
	{"a repair takes a donor's other form", specimenRot},
	{"a chain with removed records differs", chainForms},

	// Retention.
	{"the bytes beyond the limits fill no disk", script("TestLimitsThatAddUpToHalfOfEachDiskFillNone")},
	{"a follower sheds only what a check would delete", script("TestSmallFollowerThatCannotCompressKeepsWhatFitsTheLimit")},
	{"a copy is as old as its records", script("TestMoveProlongsNoRetention")},
	{"recovery dates a segment late", aim{"compaction", "^kill"}},
	{"a record without a timestamp ages from its append", aim{"compaction", "^kill"}},

	// Queues.
	{"an acknowledgement waits until it is stored", queueCrashes},
	{"only the holder of a record may acknowledge it", script("TestW22W24W25LocksRunOut")},
	{"a record waits for its dead letter", queueRefusals},
	{"an added partition begins at its first record", growth},

	// MQTT.
	{"a QoS 2 message in doubt is looked up", mqttCrashes},
	{"PUBCOMP waits until the session is stored", mqttCrashes},
	{"subscribers wait for a whole replica", mqttDamage},

	// Tiering and the object store.
	{"only verified records are evicted", storeRot},
	{"a moved log outlasts the eviction of its records", script("TestO74FollowerThatStartsOverSetsTheOnlyCopyAside")},
	{"a downloaded log may lack tombstones", script("TestO69OldCopiesFollowADownloadWithoutDeletedKeys")},
	{"lost receipts are made up for", script("TestO84LostReceiptsAreReadOnceAndLeaveNoGap")},
	{"an emptied store is no outage", script("TestO80FullDisksKeepTheRecordsOfALostBucket")},
	{"silence does not end the doubt of an emptied store", script("TestO80FullDisksKeepTheRecordsOfALostBucket")},
	{"a node in doubt vouches for no other", emptiedRestart},
	{"a distrusted receipt is not copied again", badObjectRestart},
	{"the leader's receipt ends no distrust", badObjectRestart},
	{"a last copy waits for the cluster state", script("TestO74FollowerKeepsItsLastCopyWhileItsClusterStateLags")},
	{"a follower keeps its records while its receipts load", script("TestO74FollowerKeepsItsLastCopyWhileItsReceiptsLoad")},
	{"nothing is evicted while the receipts load", script("TestO74FollowerKeepsItsLastCopyWhileItsReceiptsLoad")},
	{"an upload needs the store's receipt", script("TestUploadThatAGatewayAnswersIsNotCountedAsTiered")},

	// Stopping.
	{"chunks are read until the store closes", script("TestStopUploadsRecordsThatAreCompressed")},
	{"a forced stop ends the leases of unfinished replies", script("TestForcedStopEndsTheLeasesOfUnfinishedResponses")},

	// The mirror.
	{"a promotion waits for the copy", sourceFaults},
	{"a promotion fsyncs the copy", script("TestX46PromotedCopySurvivesAPowerCutOfAllNodes")},
	{"inherited defaults outlast a replacement of the configs", sourceFaults},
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
	"a move stops before its disk is full", "self-healing moves only what fits",
	"self-healing waits while several nodes are down", "self-healing waits for a node's return",
	"a replica that advances is not replaced", "a copy to a disk that refuses it is cancelled",
	"followers are not blamed for their leader",
	"a crash loop does not restart the delay", "the delay outlasts a controller", "self-healing never overrides an operator",
	"reassignment keeps the redundancy",
	"a cut tail outlives its segment", "a stalled directory frees the budget of requests",
	"a streamed record is verified before its end",
	"a node in doubt vouches for no other", "the leader's receipt ends no distrust",
	"a wrong length is no interrupted write", "a cut that padding explains is in doubt",
	"a needed follower stays while it advances", "a pull that waits for its turn advances",
	"a follower keeps its records while its receipts load",
	"a bookmark stays with its partition", "the journal takes only intact appends",
	"only a segment's end is extended", "a chunk ends with its segment", "a damaged chunk is no padding",
	"an extension may be newer than the index store", "what waits for compression pushes nothing out",
	"an early roll gives retention nothing to delete", "the bytes beyond the limits fill no disk",
	"a follower sheds only what a check would delete",
	"an unreadable footer hides no other chunk", "chunks are read until the store closes", "a segment is compressed before it is trimmed",
}
