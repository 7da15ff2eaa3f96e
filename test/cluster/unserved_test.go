package cluster

import (
	"os"
	"testing"

	"millrace/test/brokertest"
)

func TestLogThatCannotBeOpenedShowsAsOffline(t *testing.T) {
	o := operate(t)
	topic := o.NewTopic(t, nil, []int32{3})
	o.cli(0, "produce "+topic.Name)
	o.Node(3).Stop(t)
	o.is("remove", os.Remove(segmentFiles(nil, o.Node(3).DataDir, topic)[0]), nil)
	o.Node(3).Restart(t)

	for _, n := range o.Others() {
		brokertest.Eventually(t, "each node's page counts it", func() bool {
			var state struct{ Partitions struct{ Offline int } }
			n.AdminJSON(t, "cluster", &state)
			return len(n.Metadata(t).Brokers) == 3 && state.Partitions.Offline == 1
		})
	}
	o.cli(1, "cluster status --check", "1 offline")

	o.cli(0, "topic delete "+topic.Name)
	o.cli(0, "cluster status --wait 60s", "0 offline")
}
