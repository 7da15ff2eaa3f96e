package complaint

import (
	"regexp"
	"time"
)

// kind is a kind of complaint, and the causes that explain it.
type kind struct {
	message  string         // how it begins in the source; "" stands for any warning or error
	details  *regexp.Regexp // if set, the row is only for lines whose attributes match
	info     bool           // it is logged as information
	here     cause          // on the node that complains
	anywhere cause
	// remembered is for how much longer than Linger the broker may report a failure that is over.
	remembered time.Duration
}

const (
	brokerReady = "broker ready"
	isrChanged  = "ISR changed"
	segmentCut  = "segment is set aside: the log was cut before it"
	tailSpared  = "segment is kept for the records beyond its end"
	startsOver  = "replica starts over at the leader's log start"
	quarantined = "shard quarantined"
	headerTorn  = "segment file is not used: its header is damaged"
)

var (
	saysDamage   = regexp.MustCompile(`damaged|checksum|corrupt`)
	saysDiverged = regexp.MustCompile(`diverged|differs from the leader`)
	saysRefused  = regexp.MustCompile(`no space left|disk is full|bytes (are )?free|read-only file|disk quota|many open files|input/output|` +
		`there is (room for|no room)`)
	saysUnread = regexp.MustCompile(`\b(read|load|sendfile) .*(input/output|cannot be read)`)
	saysDenied = regexp.MustCompile(`\.msg: permission denied`)
	saysStore  = regexp.MustCompile(`the store is (throttling|unavailable)|access to the store failed`)
	saysCopied = regexp.MustCompile(`that this one was copied from`)
	saysLacks  = regexp.MustCompile(`that its log lacks`)
	saysLookup = regexp.MustCompile(`api=ListOffsets `)
	saysClock  = regexp.MustCompile(`clock|timestamp`)
)

// lostLog are the causes by which a node lacks records that it had.
const lostLog = powerCut | lostFiles | rottenRecords | rottenJournal | rottenIndex

// kinds is searched from the top, and the first row that matches decides. A warning or error without a row is never explained.
// Before you add or widen a row, find out whether the broker is wrong: a false alarm is a bug too.
var kinds = []kind{
	// Logs that go back, or differ. Only a disaster or an unclean election takes committed records back.
	{message: "replica truncates to match the leader", info: true, anywhere: outage},
	{message: "replica truncates to match the leader", anywhere: disaster | unclean},
	{message: startsOver, info: true, anywhere: outage},
	{message: startsOver, anywhere: outage}, // It may have missed tombstones.
	{message: "diverged shard is set aside", anywhere: disaster | rottenObject},
	{details: saysDiverged, anywhere: disaster},
	{message: "segments that were set aside ", here: cutSegments,
		anywhere: disaster | unclean | rottenRecords | rottenJournal | rottenIndex | rottenObject},
	{message: "a hanging transaction was ended", anywhere: disaster | unclean},
	{message: "no eligible replica: the longest log leads", anywhere: lostLog | tornFiles | unclean | rollback},
	{message: "replicas may have lost records", here: lostLog | tornAtStart | reset | rollback},
	{message: "the data directory has none of this broker's partitions", here: lostFiles | reset},
	{message: "the local log lacks records of the object store", anywhere: lostLog},
	{message: "shard of a topic that does not exist is set aside", here: lostFiles | rottenState},
	{message: "the longest log is completed from beyond the damage", anywhere: lostLog},
	{message: "the longest log cannot be completed yet", anywhere: lostLog | tornFiles},
	{message: "partitions stay offline", anywhere: outage},

	// What a start finds.
	{message: "shard recovered", here: tornAtStart | rottenRecords | rottenJournal},
	{message: "shard file cannot be read", details: saysDamage, here: tornAtStart},
	{message: segmentCut, here: truncation | tornAtStart | lostLog},
	// A checkpoint covers only what is fsynced, so no power cut explains these two.
	{message: "segment does not reach its checkpoint", here: truncation | rottenRecords | rottenIndex},
	{message: "checkpoint does not fit the files", here: truncation | lostFiles | rottenRecords | rottenIndex},
	{message: headerTorn, here: tornAtStart | rottenRecords | unusedSegment}, // A power cut may undo the rename.
	{message: "removing a deleted segment that has reappeared", here: powerCut | outage},
	{message: "journal is damaged or torn", here: tornAtStart | rottenJournal},
	{message: "journal file is missing", here: lostFiles | rottenJournal},
	{message: "meta log is damaged or torn", here: tornAtStart | rottenState},
	{message: "not all voters have answered", here: tornAtStart | rottenState},
	{message: "copy of the cluster state cannot be read", details: saysDamage, here: powerCut},
	{message: "retention and compaction wait until retention.hold", here: olderState},
	{message: "retention and compaction are held", here: olderState},
	{message: "the node's record of its cluster was lost", here: lostFiles},
	{message: "file is not copied beside the records", here: refusal},
	{message: "group's offset is beyond the log's end", here: olderState, anywhere: clients},
	{message: "copy of the cluster state belongs to another cluster", anywhere: disaster},

	// A failing disk or object store names its error, which travels to other nodes too.
	{message: "object store is failing", details: saysStore, here: outage, anywhere: storeDown, remembered: 2 * time.Minute},
	{details: saysStore, here: outage, anywhere: storeDown},
	{details: saysUnread, here: badSector, anywhere: refusal},
	{details: saysDenied, here: denied},
	{message: "disk is full: appends are refused", here: refusal},
	{message: "replica is faulty", details: saysRefused, here: refusal},
	{message: "new replica stops copying", here: refusal},
	{message: "append failed", details: saysRefused, here: refusal},
	{details: saysRefused, anywhere: refusal},
	{message: "fsync is delayed: no file can be opened", here: refusal},

	// Wrong bits.
	{message: "records are not evicted: an object is missing or corrupt", anywhere: rottenObject},
	{details: regexp.MustCompile(`object is damaged`), anywhere: rottenObject},
	{message: "stored records cannot be read", details: regexp.MustCompile(`no such object`), anywhere: rottenObject},
	{message: "stored records are damaged", details: saysCopied, anywhere: rottenRecords},
	{message: "stored records are damaged", here: rottenRecords},
	{message: "stored records cannot be read", here: rottenRecords},
	{message: "transaction is aborted: its outcome may have been in lost records", here: lostFiles},
	{message: "segment is damaged", here: rottenRecords},
	{message: "segment is shorter than recorded", here: rottenRecords},
	{message: "segment header is damaged", here: rottenRecords},
	{message: "segment index is wrong", here: rottenRecords},
	{message: "damaged records cannot be mended", here: rottenRecords},
	{details: regexp.MustCompile(`offsets \d+ to \d+ of \S+ are missing`), here: tornFiles | lostFiles | rot}, // The first segment is lost.
	// A start reports the stale copy of an interrupted move before it drops that. A damaged index store may forget a removal.
	{message: quarantined, details: regexp.MustCompile(`directory \S+ is missing`), here: move | lostFiles | rottenIndex},
	{message: quarantined, details: regexp.MustCompile(`segment \S+ is missing`), here: rottenRecords | lostFiles | rottenIndex},
	{message: quarantined, here: rottenRecords | lostFiles},
	{message: "shard of this topic is quarantined", here: rottenRecords | lostFiles | rottenIndex},
	{message: "damaged shard is set aside", here: rottenRecords | lostFiles | rottenIndex},
	{message: "damaged replica copies its leader", here: rottenRecords | lostFiles | rottenIndex | tornFiles},
	{message: "replica is faulty", details: saysDamage, here: rottenRecords | lostFiles | rottenIndex},
	{message: "compaction failed", details: regexp.MustCompile(`damaged|checksum|corrupt|read segment .*EOF|open segment.*no such file`), here: rottenRecords},
	{message: "local records cannot be read", here: rottenRecords},
	{message: "records on the local disk cannot be read for their upload", here: rottenRecords},
	{message: "replica cannot follow its leader", details: saysDamage, anywhere: rottenRecords},
	{message: "subscribers cannot read records", anywhere: rottenRecords},
	{message: "share groups cannot load their state", here: rottenRecords},
	// The node has crashed before it recorded a compaction.
	{message: "index store does not fit", details: regexp.MustCompile(`may have replaced it`), here: lostSegment | rottenIndex},
	{message: "index store ", here: rottenIndex},
	{message: "table is damaged", here: rottenIndex | rottenState},
	{message: "broker exited", here: lostFiles | rottenState | impostor},
	{message: "meta node failed", here: lostFiles | rottenState},
	{details: saysDamage, here: rot},

	// Nodes and links that are gone or slow.
	{message: isrChanged, info: true, anywhere: outage},
	{message: "broker fenced", anywhere: outage},
	{message: "no contact with a controller", anywhere: outage},
	{message: "leader cannot be reached for replication", anywhere: outage},
	{message: "replica cannot follow its leader", details: regexp.MustCompile(`no majority of the voters`), anywhere: outage},
	{message: "sick node or link", details: saysClock, anywhere: clockJump | outage},
	{message: "sick node or link", anywhere: outage},
	{message: "start waits for other nodes", anywhere: outage},
	{message: "peer link refused", anywhere: outage},
	{message: "raft leader steps down: a write hangs", here: outage},
	{message: "raft", details: regexp.MustCompile(`quorum is not active|pending configuration changes`), anywhere: outage},
	{message: "stopping without a handover", anywhere: outage},
	{message: "the stop leaves records that an in-sync follower lacks", anywhere: outage},
	{message: "stopping although the cluster needs this node", anywhere: outage},
	{message: "partitions without another in-sync replica are offline", here: outage},
	{message: "clients were cut off", here: outage},
	{message: "slow request", details: saysLookup, anywhere: outage | storeDown | smallTierCache},
	{message: "slow request", anywhere: outage | storeDown},
	{message: "__consumer_offsets", anywhere: outage},
	{message: "the cluster does not know yet what this node enforces", anywhere: outage},
	{message: "TLS handshake failed", anywhere: outage},
	{message: "groups: changes were not replicated", anywhere: outage},
	{message: "cannot allocate a producer id", anywhere: outage},
	{message: "a transaction cannot end until a partition accepts writes", anywhere: outage},
	{message: "a share group gets no records", anywhere: outage},
	{message: "share group acknowledgements are delayed", anywhere: outage},
	{message: "cannot write dead letters", anywhere: outage | noDeadLetters},
	{message: "MQTT clients are waiting for the", anywhere: outage},
	{message: "clock jumped", here: clockJump},
	{message: "batch refused", details: saysClock, anywhere: clockJump},

	// The object store and the mirror's source. Their work also needs the controller.
	{message: "object store is failing", anywhere: storeDown | outage},
	{message: "upload failed", details: saysLacks, anywhere: disaster | unclean | rollback | lostLog | tornFiles | badSector | lostSegment},
	{message: "upload failed", anywhere: storeDown | outage},
	{message: "records are not evicted until the object store can be read", anywhere: storeDown | outage},
	{message: "the local log is set aside as", anywhere: rottenObject},
	{message: "retention failed", anywhere: storeDown | outage},
	{message: "objects that are no longer needed stay in the store", anywhere: storeDown | outage},
	{message: "nothing is uploaded or evicted", anywhere: storeDown | outage},
	{message: "objects are not swept", anywhere: storeDown},
	{message: "partition is not served until it has caught up with the object store", anywhere: storeDown | outage},
	{message: "records are left without an upload", anywhere: storeDown | outage},
	{message: "the stop leaves records that the object store does not have", anywhere: storeDown | outage},
	{message: "the cluster state was not backed up at the stop", anywhere: storeDown | outage},
	{message: "mirror partition is held up", anywhere: sourceDown | outage},
	{message: "the mirror cannot read all of its source", anywhere: sourceDown | outage},

	// How the simulation sets brokers up, and what its clients do on purpose.
	{message: "other users can read ", anywhere: settings},
	{message: "listening beyond this host without authentication", anywhere: settings},
	{message: "clients without a login may do everything", anywhere: settings},
	{message: "there is no user yet", anywhere: settings},
	{message: "securing the cluster is unfinished", anywhere: settings},
	{message: "the admin endpoint carries credentials", anywhere: settings},
	{message: "PLAIN and OAUTHBEARER send passwords and tokens unencrypted", anywhere: settings},
	{message: "millrace.mqtt.allow.anonymous gives", anywhere: settings},
	{message: "the TLS certificate lacks the advertised name", anywhere: settings},
	{message: "this secured node has no cluster secret", anywhere: settings},
	{message: "the source deleted records ", anywhere: clients},
	{message: "the source has become empty", anywhere: clients},
	{message: "slow client", anywhere: clients},
	{message: "very many idempotent producers", anywhere: flood},
	{message: "producer states in use were evicted", anywhere: flood},
}
