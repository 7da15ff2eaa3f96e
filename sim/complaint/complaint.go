// Package complaint judges the lines of the brokers' logs. A broker repairs much by itself, so a bug may show only in what it
// reports. Each warning and error must therefore have a cause among the faults that were injected.
package complaint

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Linger is how long a fault still explains complaints after the cluster has healed. Timeouts that it has started run out meanwhile.
const Linger = 10 * time.Second

// rollbackLinger is added to Linger for a rollback, since a broker that has found one tells the nodes that start for that long.
const rollbackLinger = time.Minute

// AllNodes stands for the id of every node.
const AllNodes = -1

// History holds what has happened to a cluster. Its times are those of the simulation. The zero value explains nothing.
type History struct {
	// Clients is set once workloads have started. Some misbehave on purpose, and leave transactions and sessions behind.
	Clients bool
	// SmallTierCache is set if the cache of the object store is so small that a read may wait for room in it.
	SmallTierCache bool

	events []event
	ready  map[int32]time.Duration // when each node last completed a start
}

type event struct {
	causes cause
	node   int32
	shard  string        // the only one that is damaged, or ""
	until  time.Duration // 0 while the cluster has not healed
}

// Fault records the start of a fault.
func (h *History) Fault(name string, node int32) {
	here, everywhere := causesOf(name)
	h.events = append(h.events, event{causes: here, node: node}, event{causes: everywhere, node: AllNodes})
}

// PowerCut records that a node's host has lost its power.
func (h *History) PowerCut(node int32) {
	h.events = append(h.events, event{causes: powerCut | tornFiles, node: node})
}

// Damage records a wrong bit in a file of a node.
func (h *History) Damage(node int32, path string) {
	e := event{causes: rottenRecords, node: node}
	switch dir := filepath.Base(filepath.Dir(path)); {
	case shardName.MatchString(dir):
		e.shard = dir
	case dir == "meta":
		e.causes = rottenState
	case dir == "journal":
		e.causes = rottenJournal
	default:
		e.causes = rottenIndex
	}
	h.events = append(h.events, e)
}

// Unreadable records a bad sector in a segment of a node.
func (h *History) Unreadable(node int32, path string) {
	h.events = append(h.events, event{causes: rottenRecords | badSector, node: node, shard: shardName.FindString(path)})
}

// Removal records that a segment file of a node is lost.
func (h *History) Removal(node int32, path string) {
	h.events = append(h.events, event{causes: rottenRecords | lostSegment, node: node, shard: shardName.FindString(path)})
}

// Truncation records that a node starts with a log that has been truncated.
func (h *History) Truncation(node int32, shard string) {
	h.events = append(h.events, event{causes: truncation, node: node, shard: shard})
}

// ShardIn returns the name of the shard that a line is about, or "".
func ShardIn(line string) string { return shardName.FindString(line) }

// Healed records that no fault is left, and all replicas are in sync.
func (h *History) Healed(now time.Duration) {
	for i := range h.events {
		if e := &h.events[i]; e.until == 0 {
			e.until = now + Linger
		}
	}
}

// Lapses returns when the faults so far explain nothing but what they have left for good. healed is false if that is open.
func (h *History) Lapses() (at time.Duration, healed bool) {
	for _, e := range h.events {
		if e.until == 0 {
			return 0, false
		}
		at = max(at, e.until)
	}
	return at, true
}

var (
	shardName = regexp.MustCompile(`[0-9a-f]{32}-\d+`)
	logLine   = regexp.MustCompile(`^(\w+) msg=("(?:[^"\\]|\\.)*"|\S+)(.*)`)
	isrChange = regexp.MustCompile(`from="?\[([\d ]*)\]"? to="?\[([\d ]*)\]`)
)

// Judge returns an error if a line of a node's log is a complaint that nothing explains. The line begins with its level.
func (h *History) Judge(node int32, line string, now time.Duration) error {
	parts := logLine.FindStringSubmatch(line)
	if parts == nil {
		return fmt.Errorf("node %d has logged a line of unknown form: %s", node, line)
	}
	level, message, details := parts[1], strings.Trim(parts[2], `"`), parts[3]
	if message == brokerReady {
		if h.ready == nil {
			h.ready = map[int32]time.Duration{}
		}
		h.ready[node] = now
	}
	if message == tailSpared { // They may be what a truncation has left.
		h.events = append(h.events, event{causes: cutSegments, node: node, shard: shardName.FindString(details)})
	}
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.matches(level, message, details) })
	switch {
	case i < 0 && level == "INFO" || message == isrChanged && !shrinks(details):
		return nil
	case i < 0:
		return fmt.Errorf("node %d complains, and sim/complaint/table.go has no row for it: %s", node, line)
	}
	here, anywhere := h.causes(node, shardName.FindString(details), now-kinds[i].remembered)
	if k := kinds[i]; k.here&here == 0 && k.anywhere&(anywhere|settings) == 0 {
		return fmt.Errorf("node %d complains, and no fault explains it: %s", node, line)
	}
	if saysCopied.MatchString(details) { // The node now has that damage too.
		h.events = append(h.events, event{causes: rottenRecords, node: node, shard: shardName.FindString(details)})
	}
	if message == startsOver || message == quarantined { // A quarantined replica starts over once another leads.
		h.events = append(h.events, event{causes: reset, node: node})
	}
	if strings.HasPrefix(message, segmentCut) || strings.HasPrefix(message, headerTorn) { // Either file is set aside.
		h.events = append(h.events, event{causes: cutSegments, node: node, shard: shardName.FindString(details)})
	}
	if strings.HasPrefix(message, headerTorn) {
		h.events = append(h.events, event{causes: unusedSegment, node: node, shard: shardName.FindString(details)})
	}
	return nil
}

func (k kind) matches(level, message, details string) bool {
	return (level == "INFO") == k.info && strings.HasPrefix(message, k.message) && (k.details == nil || k.details.MatchString(details))
}

func shrinks(details string) bool {
	isr := isrChange.FindStringSubmatch(details)
	return isr == nil || len(strings.Fields(isr[2])) < len(strings.Fields(isr[1]))
}

// causes returns those that hold now for a node, and for any node. shard is the one that a complaint names, or "".
func (h *History) causes(node int32, shard string, now time.Duration) (here, anywhere cause) {
	if h.Clients {
		anywhere = clients
	}
	if h.SmallTierCache {
		anywhere |= smallTierCache
	}
	for _, e := range h.events {
		if e.shard != "" && shard != "" && e.shard != shard {
			continue
		}
		if e.until != 0 && now >= e.until {
			// A cluster does not heal without a start after each power cut, but a node outlives a write that has failed.
			unseen := e.causes&(tornFiles|powerCut) == tornFiles && h.ready[node] <= e.until-Linger
			lasting := permanent
			if now < e.until+rollbackLinger {
				lasting |= rollback
			}
			if e.causes &= lasting; unseen {
				e.causes |= tornEarlier
			}
		}
		anywhere |= e.causes
		if e.node == node || e.node == AllNodes {
			here |= e.causes
		}
	}
	return here, anywhere
}
