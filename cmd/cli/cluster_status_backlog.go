package cli

import (
	"context"
	"maps"
	"slices"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/kafka/adminapi"
	"millrace/node/replication"
)

// adviseOnBacklogs names the leaders whose followers are outrun. That holds up no rolling restart, which a lasting flood would never let end.
func adviseOnBacklogs(ctx context.Context, s *remote.Session, c *clusterStatus) {
	all, _ := clusterReport[[]replication.Backlog](ctx, s, adminapi.TagBacklogs) // addFindings reports a node that cannot be asked.
	for _, leader := range slices.Sorted(maps.Keys(all)) {
		if len(all[leader]) == 0 {
			continue
		}
		oldest := all[leader][0]
		c.notice("Producers outrun the followers of %s that node %d leads: node %d lacks %s of %s:%d, from the last %.0f s. "+
			"Those with acks=0 or acks=1 are lost if node %[2]d fails, and a stop waits only 20 s for them. `millrace diagnose` names the producer.",
			base.Count(int64(len(all[leader])), "partition"), leader, oldest.Follower, base.Count(oldest.Records, "record"),
			oldest.Topic, oldest.Partition, oldest.Seconds)
	}
}
