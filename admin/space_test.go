package admin

import (
	"testing"

	"millrace/meta/cluster"
	"millrace/perf/forecast"
)

func TestTopicSpaceCountsTheReplicasLeftOut(t *testing.T) {
	reported := &forecast.Cluster{Topics: map[string]forecast.Topic{"t": {Replicas: 2}}}
	topic := &cluster.Topic{Name: "t", Partitions: []cluster.Partition{{Replicas: []int32{1, 2, 3}}}}
	if got := topicSpace(reported, topic).ReplicasMissing; got != 1 {
		t.Errorf("%d replicas are missing, want 1", got)
	}
}
