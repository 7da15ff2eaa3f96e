package cli

import (
	"context"
	"fmt"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
)

// checkHealth sums up cluster status. A finding is at most a warning, since scripts run doctor before they start the node that the
// partitions wait for.
func checkHealth(ctx context.Context, adm *remote.Session) (found []doctor.Finding) {
	const repair = "run `millrace cluster status`, which names the faults"
	status, err := readStatus(ctx, adm)
	if err != nil {
		return []doctor.Finding{{Check: "partitions", Level: doctor.Note, Found: "not checked", Says: err.Error()}}
	}

	for _, n := range status.Nodes {
		if n.State != "up" {
			found = append(found, doctor.Finding{Check: fmt.Sprint("state of node ", n.ID), Level: doctor.Warning, Found: n.State,
				Says: "it does not serve clients", Repair: repair})
		}
	}
	f := doctor.Finding{Check: "partitions", Level: doctor.OK,
		Found: fmt.Sprintf("%d offline, %d under-replicated", status.Offline, status.UnderReplicated)}
	if !status.Healthy {
		f.Level = doctor.Warning
		f.Says = "the cluster is not healthy"
		f.Repair = repair
	}
	return append(found, f)
}
