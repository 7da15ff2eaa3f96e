package complaint

import "regexp"

// cause is a set of the things that faults do to a cluster.
type cause uint32

const (
	settings       cause = 1 << iota // It always holds: the broker remarks on how it is set up.
	clients                          // Workloads run.
	smallTierCache                   // Reads from the object store wait for room in their cache.
	outage                           // A process, a link or a disk stops or is slow, or leaders move.
	storeDown                        // The object store fails.
	rottenObject                     // An object is corrupt or missing.
	sourceDown                       // The mirror's source fails.
	noDeadLetters                    // Their topic refuses them.
	flood                            // Producers need more memory than their budget.
	refusal                          // A disk is full, or fails operations.
	powerCut                         // What was not fsynced may be lost.
	tornFiles                        // A write was cut short.
	tornEarlier                      // A write was cut short before the cluster healed, and the node has not started since.
	truncation                       // A start finds segments that supersede others, so a crash may have interrupted a truncation.
	reset                            // A replica has started over, and a crash before its new log exists leaves it with none.
	denied                           // A segment cannot be opened.
	lostFiles                        // Files are removed, or replaced by older ones.
	impostor                         // A name leads to another node, or a node runs twice.
	rollback                         // Old files are put back, which the nodes may find out and tell each other.
	move                             // A replica moves between directories.
	unclean                          // A replica that is behind may be elected.
	disaster                         // The cluster state or the logs go back in time, on every node.

	clockJump     // The wall clock was wrong, which the broker distrusts for ten minutes.
	unusedSegment // A start has found a segment file that it neither uses nor removes.
	cutSegments   // Segments were set aside, whose records may never have been committed.
	olderState    // The cluster state was restored or repaired, and the operator has not confirmed it.
	rottenRecords // A segment has a wrong bit.
	badSector     // A segment has a page that cannot be read.
	lostSegment   // A segment's file is removed.
	rottenJournal
	rottenIndex
	rottenState

	rot = rottenRecords | rottenJournal | rottenIndex | rottenState
	// tornAtStart are the causes by which a start finds a torn write.
	tornAtStart = tornFiles | tornEarlier
	// permanent are the causes that a healed cluster may still come upon.
	permanent = clockJump | unusedSegment | cutSegments | olderState | rot | badSector | lostSegment
)

// effects says what the faults do, by their names. Power cuts and wrong bits are recorded where they happen. A fault does all that
// its rows say, and is an outage unless it is harmless.
var effects = []struct {
	faults           *regexp.Regexp
	here, everywhere cause
}{
	{regexp.MustCompile(`\ball\b|^hasty|last in-sync|majority|^fresh rot|^rot beside|^unclean|^corruption|^segments`), 0, outage},
	{regexp.MustCompile(`^unclean election`), lostFiles, unclean},
	{regexp.MustCompile(`^markers lost in an unclean`), 0, unclean | outage},
	{regexp.MustCompile(`^markers lost in a restore`), 0, disaster | lostFiles},
	{regexp.MustCompile(`^move between`), move, 0},
	{regexp.MustCompile(`^clock jump`), clockJump, 0},
	{regexp.MustCompile(`^store |for the store`), 0, storeDown},
	{regexp.MustCompile(`^store corrupts`), 0, rottenObject},
	{regexp.MustCompile(`^store .* while a disk fills`), refusal | tornFiles | outage, 0},
	{regexp.MustCompile(`^store (is emptied|corrupts an object that one)`), 0, refusal | outage}, // All disks fill up.
	{regexp.MustCompile(`^dead letters`), 0, noDeadLetters},
	{regexp.MustCompile(`^flood of producers`), 0, flood | outage},
	{regexp.MustCompile(`source`), 0, sourceDown},
	{regexp.MustCompile(`^(full|failed|refusing) disk|^failed writeback|read-only|disk quota|^records fill one|^lost first segment`), refusal | tornFiles, 0},
	{regexp.MustCompile(`^small disk`), refusal | tornFiles, 0},
	{regexp.MustCompile(`^records fill all`), 0, refusal | tornFiles},
	{regexp.MustCompile(`^(wipe|lost (meta|first|journal)|repaired state|old |unnoticed restore|removal)`), lostFiles, 0},
	{regexp.MustCompile(`^(old snapshots|unnoticed restore)`), 0, rollback},
	{regexp.MustCompile(`^(rot on several|rot in the Raft log)`), lostFiles, 0}, // A new disk or a repair may follow.
	{regexp.MustCompile(`^rot on two nodes`), 0, lostFiles},
	{regexp.MustCompile(`^segments that cannot be opened`), 0, denied},
	{regexp.MustCompile(`^(wrong name|clone)`), 0, impostor},
	{regexp.MustCompile(`^(restore from|recover from|old copies of all)`), 0, disaster | lostFiles | olderState},
}

// harmless are the faults that must disturb no replica and no link between nodes.
var harmless = regexp.MustCompile(`^(cold pages|clock jump|dead letters|store |gateway )|source`)

func causesOf(fault string) (here, everywhere cause) {
	if !harmless.MatchString(fault) {
		here = outage
	}
	for _, e := range effects {
		if e.faults.MatchString(fault) {
			here, everywhere = here|e.here, everywhere|e.everywhere
		}
	}
	return here, everywhere
}
