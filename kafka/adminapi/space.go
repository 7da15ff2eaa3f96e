package adminapi

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/meta/cluster"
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

// surveyReuse is how long a survey answers further requests. Any client may send those, and a survey asks every node.
const surveyReuse = time.Second

// sharedSurvey is the last survey of the nodes.
type sharedSurvey struct {
	mu     sync.Mutex
	result *forecast.Cluster
	image  *cluster.Image
	ended  time.Time
}

// get returns a recent result, which the caller must not change. A new image, which may have new topics, outdates it. It blocks.
func (s *sharedSurvey) get(image *cluster.Image, survey func() *forecast.Cluster) *forecast.Cluster {
	asked := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if fresh := s.ended.After(asked) || (s.image == image && asked.Sub(s.ended) < surveyReuse); !fresh {
		s.result = survey()
		s.image = image
		s.ended = time.Now()
	}
	return s.result
}

func (s *Service) spaceReport(r *call.Request, tag uint32) []byte {
	shared := &s.diskSurvey
	if tag == TagTopicSpace {
		shared = &s.topicSurvey
	}
	c := *shared.get(s.node.Image(), func() *forecast.Cluster {
		ctx, cancel := context.WithTimeout(context.Background(), spaceTimeout)
		defer cancel()
		return s.node.Capacity.Survey(ctx, capacity.Detail{Topics: tag == TagTopicSpace})
	})
	c.Topics = maps.Clone(c.Topics)

	rights := r.Session.Rights()
	sees := func(topic string) bool { return rights.Allows(acl.Describe, acl.Topic, topic) }
	maps.DeleteFunc(c.Topics, func(topic string, _ forecast.Topic) bool { return !sees(topic) })
	c.Disks = forecast.Redacted(c.Disks, sees)
	if !rights.Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		c.Disks, c.Losses = nil, nil
	}

	text, _ := json.Marshal(map[int32]*forecast.Cluster{s.node.ID: &c}) // Its numbers are finite, so it marshals.
	return text
}
