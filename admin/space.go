package admin

import (
	"context"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/node/capacity"
	"millrace/perf/forecast"
)

// Space is the response of /api/space.
type Space struct {
	Disks  []DiskSpace     `json:"disks"`
	Losses []forecast.Loss `json:"node_losses"`
	Room   string          `json:"room"` // What Losses come to, in words.
}

// DiskSpace is a disk with its forecast in words.
type DiskSpace struct {
	forecast.Disk
	Ratio   float64 `json:"ratio"`
	Outlook string  `json:"outlook"`
	Filling bool    `json:"filling"` // It is full, or will be within a day.
}

// TopicSpace is all replicas of a topic, with the forecast in words.
type TopicSpace struct {
	forecast.Topic
	Ratio           float64 `json:"ratio"`
	Outlook         string  `json:"outlook"`
	Daily           bool    `json:"daily"`                      // The history is long enough to show figures for a day.
	ReplicasMissing int     `json:"replicas_missing,omitempty"` // That no node has reported.
}

func topicSpace(c *forecast.Cluster, topic *cluster.Topic) *TopicSpace {
	t, reported := c.Topics[topic.Name]
	if !reported {
		return nil
	}

	replicas := 0
	for i := range topic.Partitions {
		replicas += len(topic.Partitions[i].Replicas)
	}
	return &TopicSpace{t, t.Ratio(), t.Outlook(), t.CoversDay(), max(replicas-t.Replicas, 0)}
}

func (t *TopicSpace) figures() *forecast.Topic {
	if t == nil {
		return &forecast.Topic{}
	}
	return &t.Topic
}

func (v *view) surveySpace(detail capacity.Detail) *forecast.Cluster {
	ctx, cancel := context.WithTimeout(context.Background(), surveyTimeout)
	defer cancel()
	return v.Capacity.Survey(ctx, detail)
}

func (v *view) space(p *parameters) (any, error) {
	c := v.spaceBoard.look(func([]*forecast.Cluster, float64) []*forecast.Cluster {
		return []*forecast.Cluster{v.surveySpace(capacity.Detail{})}
	})[0]

	out := Space{Disks: []DiskSpace{}, Losses: append([]forecast.Loss{}, c.Losses...), Room: forecast.DescribeLosses(c.Losses)}
	for _, d := range p.redactDisks(c.Disks) {
		out.Disks = append(out.Disks, DiskSpace{d, d.Ratio(), d.Outlook(), d.Filling()})
	}
	return out, nil
}

func (c caller) redactDisks(disks []forecast.Disk) []forecast.Disk {
	return forecast.Redacted(disks, func(topic string) bool { return c.sees(acl.Topic, topic) })
}
