package adminapi

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/node/capacity"
	"millrace/perf/forecast"
)

// These private tags of a DescribeCluster request ask for a forecast.Cluster, which the response holds as JSON under the same tag, by
// the id of the node that answers. It has only the topics that the client may describe, and the disks only if it may describe the cluster.
const (
	TagSpace      = 10_030 // without the topics
	TagTopicSpace = 10_031
)

// spaceTimeout is how long a frozen node that is not yet fenced can delay the response.
const spaceTimeout = 900 * time.Millisecond

func (s *Service) spaceReport(r *call.Request, tag uint32) []byte {
	ctx, cancel := context.WithTimeout(context.Background(), spaceTimeout)
	defer cancel()
	c := s.node.Capacity.Survey(ctx, capacity.Detail{Topics: tag == TagTopicSpace})

	rights := r.Session.Rights()
	sees := func(topic string) bool { return rights.Allows(acl.Describe, acl.Topic, topic) }
	maps.DeleteFunc(c.Topics, func(topic string, _ forecast.Topic) bool { return !sees(topic) })
	c.Disks = forecast.Redacted(c.Disks, sees)
	if !rights.Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		c.Disks, c.Losses = nil, nil
	}

	text, _ := json.Marshal(map[int32]*forecast.Cluster{s.node.ID: c}) // Its numbers are finite, so it marshals.
	return text
}
