package access

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/adminapi"
	"millrace/perf/forecast"
	"millrace/test/brokertest"
)

func TestSizesNeedDescribeOnTheTopicAndDisksOnTheCluster(t *testing.T) {
	f := start(t)
	f.topic("hidden")
	f.topic("t")
	alice := f.as("alice")
	want := func(topics []string, disks int, rules ...string) {
		t.Helper()
		f.only(rules...)
		req := &kmsg.DescribeClusterRequest{EndpointType: 1}
		req.UnknownTags.Set(adminapi.TagTopicSpace, nil)
		var byNode map[int32]forecast.Cluster
		brokertest.Eventually(t, "the report has what alice may see", func() bool {
			clear(byNode)
			alice.Request(req, 2).(*kmsg.DescribeClusterResponse).UnknownTags.Each(func(_ uint32, text []byte) {
				brokertest.Want(t, "parse", json.Unmarshal(text, &byNode), nil)
			})
			return slices.Equal(slices.Sorted(maps.Keys(byNode[1].Topics)), topics) && len(byNode[1].Disks) == disks
		})
	}
	want([]string{"hidden", "t"}, 0, "describe topic")
	want([]string{"t"}, 0, "describe topic t")
	want(nil, 1, "describe cluster")
}
