package kafka

import "slices"

// Limits on the share groups that are notified when a connection closes. A normal client has one group. In groups beyond the
// limits, a crashed member's partitions wait for its session timeout.
const (
	notedGroupsMax     = 8
	notedGroupBytesMax = 1024
)

// noteShareHeartbeat is called after the coordinator has handled a heartbeat from this connection.
func (c *conn) noteShareHeartbeat(group string) {
	if len(c.shareGroups) < notedGroupsMax && len(group) <= notedGroupBytesMax && !slices.Contains(c.shareGroups, group) {
		c.shareGroups = append(c.shareGroups, group)
	}
	if c.net.Closed() {
		c.disconnectShareMembers()
	}
}

// disconnectShareMembers notifies the coordinator that the members whose heartbeats arrived on this connection may have
// crashed.
func (c *conn) disconnectShareMembers() {
	for _, group := range c.shareGroups {
		c.loop.server.groups.ShareConnectionClosed(group, c.net.ID())
	}
	c.shareGroups = nil
}
