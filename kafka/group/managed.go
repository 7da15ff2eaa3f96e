package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/consumer"
)

// managed is what the groups of all kinds but the classic one have in common. Embedding it gives part of anyGroup.
type managed struct {
	written
	expire  timer
	sizes   map[string]int // what each member says of itself, as counted in Coordinator.metadataBytes
	target  int32          // epoch of the assignment when it was looked at last
	emptied int64          // Unix milliseconds since when nobody is in it; 0: somebody is, or it was loaded so
}

func newManaged(id string, change byte) managed {
	return managed{written: written{group: id, operation: change}, sizes: make(map[string]int)}
}

// rulesTime is now for the rules of managed groups: it goes with the monotonic clock.
func (c *Coordinator) rulesTime() time.Time { return c.started.Add(c.now.Monotonic) }

func (g *managed) base() *managed { return g }

func (g *managed) usage() (members, bytes int) {
	for _, size := range g.sizes {
		bytes += size
	}
	return len(g.sizes), bytes
}

func (g *managed) yields() bool { return len(g.sizes) == 0 }

func (g *managed) expendable(c *Coordinator) bool { return len(g.sizes) == 0 && !c.isAside(g.group) }

func (g *managed) drop(c *Coordinator) {
	for member := range g.sizes {
		g.unmeasure(c, member)
	}
	c.timers.stop(&g.expire)
	delete(c.groups, g.group)
}

// refuseWaiting has nothing to do: requests to a managed group wait only for its changes.
func (g *managed) refuseWaiting() {}

// setSize counts a member, and the bytes that are kept of it, against the coordinator's limits.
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

// hasRoom reports whether the coordinator's limits allow a member of that size, who may be one of sizes already.
func (c *Coordinator) hasRoom(sizes map[string]int, member string, size int) bool {
	had, known := sizes[member]
	return (known || c.members < membersMax) && c.metadataBytes-had+size <= metadataBytesMax
}

// wakeAt sets the group's one timer to a deadline of its rules, or stops it if there is none.
func (g *managed) wakeAt(c *Coordinator, at time.Time, ok bool, expire func()) {
	if !ok {
		c.timers.stop(&g.expire)
	} else if due := at.Sub(c.started); g.expire.fire == nil || g.expire.at != due {
		c.schedule(g.group, &g.expire, due, expire)
	}
}

// record emits the steps of an operation, and notes what it has led to. The members must be measured by then.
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

// vacate ends a group that yields to one of another kind. Its offsets stay.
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

// notFound is the refusal of a request for a group of one type, where the id is unused or that of another type.
func (c *Coordinator) notFound(id, wanted string) error {
	if c.groups[id] == nil {
		return refusalOf(kerr.GroupIDNotFound, "Group "+id+" not found.")
	}
	return refusalOf(kerr.GroupIDNotFound, "Group "+id+" is not a "+wanted+" group.")
}

// occupied is notFound for a member that cannot join because a group of another type has the id. It says what frees the id.
func (c *Coordinator) occupied(id, wanted string) error {
	s := c.groups[id].summary()
	remedy := fmt.Sprintf("that still has members (%d). Stop them and wait until it is Empty: a member that does not leave stays for its session timeout.", s.Members)
	if s.Type == TypeShare || wanted == TypeShare {
		remedy = "and keeps its id until it is deleted. Use another group id."
	}
	return refusalOf(kerr.GroupIDNotFound, fmt.Sprintf("Group %s is not a %s group. It is a %s group %s", id, wanted, s.Type, remedy))
}

// admit returns why a heartbeat cannot go to the rules of its group. fits is what hasRoom says of its member.
func (c *Coordinator) admit(id string, joins, fits bool) error {
	switch {
	case joins && c.isAside(id):
		return refusalOf(kerr.CoordinatorNotAvailable,
			"Group "+id+" is set aside for one session timeout after an internal error; see the broker's log and retry.")
	case !fits || c.groups[id] == nil && len(c.groups) >= groupsMax:
		c.metrics.Refused++
		return refusalOf(kerr.GroupMaxSizeReached, "The broker holds as many groups, members or subscriptions as it can.")
	}
	return nil
}

// errorFields returns the code and the message of a response that refuses.
func errorFields(err error) (int16, *string) {
	code, message := consumer.CodeOf(err)
	return code, &message
}
