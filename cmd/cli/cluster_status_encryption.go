package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/meta/config"
)

// adviseOnEncryption names the running nodes that allow replication without TLS. That is the operator's choice, so the cluster
// stays healthy.
func adviseOnEncryption(ctx context.Context, s *remote.Session, c *clusterStatus) {
	if !mayReadSettings(ctx, s) {
		return
	}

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

// mayReadSettings reports whether the user may read the brokers' settings. Trying it would put a denial into the audit log each time
// that a monitor asks for the status.
func mayReadSettings(ctx context.Context, s *remote.Session) bool {
	req := &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, s)
	return err == nil && acl.Operations(resp.ClusterAuthorizedOperations).Has(acl.DescribeConfigs)
}

// plainNodes asks each node itself, since no other knows its static settings. A node that fails to answer counts as one without the
// setting.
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
