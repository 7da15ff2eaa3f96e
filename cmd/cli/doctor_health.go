package cli

import (
	"context"
	"fmt"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/meta/config"
)

// checkHealth sums up cluster status. It returns no finding if no broker answers, which checkTransactions reports. A finding is
// at most a warning, since scripts run doctor before they start the node that the partitions wait for.
func checkHealth(ctx context.Context, flags *remote.Flags, settings *config.Broker) (found []doctor.Finding) {
	_ = askRunningBroker(ctx, flags, settings, func(ctx context.Context, adm *remote.Session) error {
		status, err := readStatus(ctx, adm)
		if err != nil {
			return err
		}

		f := doctor.Finding{Check: "partitions", Level: doctor.OK,
			Found: fmt.Sprintf("%d offline, %d under-replicated", status.Offline, status.UnderReplicated)}
		if !status.Healthy {
			f.Level = doctor.Warning
			f.Says = "the cluster is not healthy"
			f.Repair = "run `millrace cluster status`, which names the faults"
		}
		found = append(found, f)
		return nil
	})
	return found
}
