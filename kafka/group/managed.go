package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/consumer"
)

// managed holds the fields common to all groups except classic ones. Embedding it implements part of anyGroup.
type managed struct {
	written
	expire  timer
	sizes   map[string]int // Each member's bytes, as counted in Coordinator.metadataBytes.
	target  int32          // The last target assignment epoch seen, for counting rebalances.
	emptied int64          // Unix milliseconds when it became empty; 0 if it has members or that is unknown.
}

func newManaged(id string, change byte) managed {
	return managed{written: written{group: id, operation: change}, sizes: make(map[string]int)}
}

// rulesTime returns the current time for the rules of managed groups. It follows the monotonic clock.
func (c *Coordinator) rulesTime() time.Time { return c.started.Add(c.now.Monotonic) }

func (g *managed) base() *managed { return g }

func (g *managed) usage() (members, bytes int) {
	for _, size := range g.sizes {
		bytes += size
	}
	return len(g.sizes), bytes
}

func (g *managed) yields() bool { return len(g.sizes) == 0 }

func (g *managed) idle(c *Coordinator) bool { return len(g.sizes) == 0 && !c.isAside(g.group) }

func (g *managed) expendable(c *Coordinator) bool { return g.idle(c) }

func (g *managed) drop(c *Coordinator) {
	for member := range g.sizes {
		g.unmeasure(c, member)
	}
	c.timers.stop(&g.expire)
	delete(c.groups, g.group)
}

// refuseWaiting has nothing to do: requests to a managed group wait only for its changes.
func (g *managed) refuseWaiting() {}

// setSize counts a member and its size in bytes against the coordinator's limits.
func (g *managed) setSize(c *Coordinator, member string, size int) {
	g.unmeasure(c, member)
	g.sizes[member] = size
	c.members++
	c.metadataBytes += size
}

func (g *managed) unmeasure(c *Coordinator, member string) {
	if size, ok := g.sizes[member]; ok {
		delete(g.sizes, member)
		c.members--
		c.metadataBytes -= size
	}
}

// wakeAt sets the group's one timer to a deadline of its rules, or stops it if there is none.
func (g *managed) wakeAt(c *Coordinator, at time.Time, ok bool, expire func()) {
	if !ok {
		c.timers.stop(&g.expire)
	} else if due := at.Sub(c.started); g.expire.fire == nil || g.expire.at != due {
		c.schedule(g.group, &g.expire, due, expire)
	}
}

// record emits the steps of an operation and updates the rebalance count and g.emptied. The caller must have measured the
// members.
func (g *managed) record(c *Coordinator, steps []step, targetEpoch int32) {
	if len(steps) > 0 {
		c.emit(&g.written, Change{kind: g.operation, Group: g.group, steps: steps})
	}
	if targetEpoch != g.target {
		g.target = targetEpoch
		c.metrics.Rebalances++
	}
	if len(g.sizes) > 0 {
		g.emptied = 0
	} else if g.emptied == 0 {
		g.emptied = c.now.Unix
	}
}

// vacate removes a group so that one of another kind can take its ID. Its offsets stay.
func (c *Coordinator) vacate(g anyGroup) {
	if k, ok := kindOf(g.log().operation); ok {
		c.emit(g.log(), Change{kind: k.change, Group: g.log().group, steps: []step{k.end}})
	}
	g.drop(c)
}

func refusalOf(code *kerr.Error, message string) error {
	return &consumer.Refusal{Code: code, Message: message}
}

func notCoordinator() error { return refusalOf(kerr.NotCoordinator, kerr.NotCoordinator.Description) }

// notFound returns the error for a request that expects a group of the wanted type, when the ID is unused or has another type.
func (c *Coordinator) notFound(id, wanted string) error {
	if c.group(id) == nil {
		return refusalOf(kerr.GroupIDNotFound, "Group "+id+" not found.")
	}
	return refusalOf(kerr.GroupIDNotFound, "Group "+id+" is not a "+wanted+" group.")
}

// occupied is like notFound, for a member that cannot join because a group of another type has the ID. Its message explains how
// to free the ID.
func (c *Coordinator) occupied(id, wanted string) error {
	s := c.group(id).summary()
	remedy := fmt.Sprintf("that still has members (%d). Stop them and wait until it is Empty: "+
		"a member that does not leave stays for its session timeout.", s.Members)
	if s.Type == TypeShare || wanted == TypeShare {
		remedy = "and keeps its id until it is deleted. Use another group id."
	}
	return refusalOf(kerr.GroupIDNotFound, fmt.Sprintf("Group %s is not a %s group. It is a %s group %s", id, wanted, s.Type, remedy))
}

// admit returns an error if a request that adds growth must be refused before it reaches its group's rules.
func (c *Coordinator) admit(a applicant, joins bool, growth usage) error {
	bytes := growth.kept + growth.live
	switch {
	case joins && c.isAside(a.group):
		return refusalOf(kerr.CoordinatorNotAvailable,
			"Group "+a.group+" is set aside for one session timeout after an internal error; see the broker's log and retry.")
	case bytes > 0 && c.metadataBytes+bytes > metadataBytesMax:
		c.metrics.Refused++
		return refusalOf(kerr.GroupMaxSizeReached, "The broker has reached its limit of members' metadata and subscriptions.")
	}
	return c.makeRoom(a, growth)
}

// errorFields returns the error code and message that a response carries for err.
func errorFields(err error) (int16, *string) {
	code, message := consumer.CodeOf(err)
	return code, &message
}
