package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/meta/config"
)

// adviseOnEncryption names the running nodes that allow replication without TLS. That is the operator's choice, so the cluster
// stays healthy.
func adviseOnEncryption(ctx context.Context, s *remote.Session, c *clusterStatus) {
	plain := plainNodes(ctx, s, c.Nodes)
	var ids []int32
	for i := range c.Nodes {
		n := &c.Nodes[i]
		n.PlainReplication = plain[n.ID]
		if n.PlainReplication {
			ids = append(ids, n.ID)
		}
	}

	switch {
	case len(ids) == 1:
		c.notice("Node %d has %s=false, which takes effect only toward nodes that have it too. "+
			"No other node that answered has it.",
			ids[0], config.ReplicationEncryption)
	case len(ids) > 1:
		c.notice("Replication between the nodes %v is not encrypted (%s=false): "+
			"whoever is on their network can read and forge records.", ids, config.ReplicationEncryption)
	}
}

// plainNodes asks each node itself, since no other knows its static settings. The status is also for users who may not read those, so a
// refusal counts as an answer without the setting, like that of an older release.
func plainNodes(ctx context.Context, s *remote.Session, nodes []nodeStatus) map[int32]bool {
	requests := map[int32]*kmsg.DescribeConfigsRequest{}
	for _, n := range nodes {
		if n.State == "up" {
			requests[n.ID] = &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker,
				ResourceName: fmt.Sprint(n.ID),
				ConfigNames:  []string{config.ReplicationEncryption},
			}}}
		}
	}

	plain := map[int32]bool{}
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		for _, resource := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			for _, found := range resource.Configs {
				plain[id] = strings.EqualFold(strings.TrimSpace(base.Deref(found.Value)), "false")
			}
		}
	})
	return plain
}
