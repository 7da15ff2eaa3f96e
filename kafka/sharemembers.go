package kafka

import "slices"

// The bounds on the groups that learn of a connection's end. A client has one. In others, a crashed member's partitions wait for
// its session timeout.
const (
	notedGroupsMax     = 8
	notedGroupBytesMax = 1024
)

// noteShareHeartbeat is called when the coordinator has dealt with a heartbeat of the connection.
func (c *conn) noteShareHeartbeat(group string) {
	if len(c.shareGroups) < notedGroupsMax && len(group) <= notedGroupBytesMax && !slices.Contains(c.shareGroups, group) {
		c.shareGroups = append(c.shareGroups, group)
	}
	if c.net.Closed() {
		c.disconnectShareMembers()
	}
}

// disconnectShareMembers tells the coordinator that the members whose heartbeats came on this connection may have crashed.
func (c *conn) disconnectShareMembers() {
	for _, group := range c.shareGroups {
		c.loop.server.groups.ShareConnectionClosed(group, c.net.ID())
	}
	c.shareGroups = nil
}
