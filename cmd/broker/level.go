package broker

import (
	"context"
	"fmt"

	"millrace/meta/cluster"
)

// settleLevel gives a new single broker the highest feature level, and refuses data of a level that this program does not
// support. In a cluster, the node's registration does both.
func settleLevel(ctx context.Context, client *cluster.Client) error {
	image := client.Image()
	if image.Level > cluster.LevelMax {
		return fmt.Errorf("the data is at feature level %d and this program supports up to %d: install the release that wrote it",
			image.Level, cluster.LevelMax)
	}
	if image.ClusterID != "" {
		return nil
	}
	_, err := client.RaiseLevel(ctx, cluster.RaiseLevel{Level: cluster.LevelMax})
	return err
}
