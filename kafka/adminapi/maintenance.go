package adminapi

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// MaintenanceTag is a private tagged field of ElectLeaders, which then elects nothing. In the request it holds a MaintenanceChange
// as JSON. In the response it holds the message of the error, and is empty after a success.
const MaintenanceTag = 0x4D4D

// MaintenanceChange begins or ends the maintenance of a node.
type MaintenanceChange struct {
	NodeID int32 `json:"node_id"`
	On     bool  `json:"on"`
}

func (s *Service) changeMaintenance(r *call.Request, field []byte, resp *kmsg.ElectLeadersResponse) {
	change := MaintenanceChange{NodeID: cluster.NoLeader}
	if err := json.Unmarshal(field, &change); err != nil {
		resp.ErrorCode = errcode.InvalidRequest
		resp.UnknownTags.Set(MaintenanceTag, []byte("the change of maintenance is malformed"))
		return
	}

	ctx, cancel := r.Deadline(r.Body.(*kmsg.ElectLeadersRequest).TimeoutMillis)
	defer cancel()
	code, message := onlyOutcome(s.node.SetMaintenance(ctx, cluster.SetMaintenance(change)))
	if r.Session != nil {
		r.Audit(code, acl.Cluster, acl.ClusterName, fmt.Sprintf("maintenance of node %d: %t", change.NodeID, change.On))
	}

	resp.ErrorCode = code
	resp.UnknownTags.Set(MaintenanceTag, nil)
	if message != nil {
		resp.UnknownTags.Set(MaintenanceTag, []byte(*message))
	}
}
