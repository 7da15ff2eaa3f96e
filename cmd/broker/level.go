package broker

import (
	"context"
	"errors"
	"fmt"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// settleLevel brings the stored state to a feature level at which this program serves, or says why it cannot. It runs on an
// up-to-date image, before the node registers. New data gets the highest level: here on a single broker, and in a cluster from the
// first registration.
func (b *Broker) settleLevel(ctx context.Context, client *cluster.Client) error {
	switch image := client.Image(); {
	case image.Level > cluster.LevelMax:
		return fmt.Errorf("the data is at feature level %d and this program supports up to %d: install the release that wrote it",
			image.Level, cluster.LevelMax)
	case image.ClusterID == "" && b.membership == nil:
		_, err := client.RaiseLevel(ctx, cluster.RaiseLevel{Level: cluster.LevelMax})
		return err
	case image.ClusterID != "" && image.Level < cluster.LevelFloor:
		return b.raiseToFloor(ctx, client)
	}
	return nil
}

// raiseToFloor raises the level unless a node of an earlier release runs, which would stop at the raise or lose its way back.
func (b *Broker) raiseToFloor(ctx context.Context, client *cluster.Client) error {
	from := client.Image().Level
	keep := b.config.StaticKeep()
	if b.membership != nil {
		found, err := b.membership.SurveyFloor(ctx, func() bool { return client.Image().Level >= cluster.LevelFloor })
		if found == nil {
			return err
		}
		if found.Older != "" {
			return belowFloor(from, "the node at "+found.Older+" runs an earlier release")
		}
		keep = found.Keep
	}

	err := client.RaiseToFloor(ctx, keep)
	for errors.Is(err, meta.ErrUnknownOutcome) {
		err = client.RaiseToFloor(ctx, keep)
	}
	if err != nil {
		return fmt.Errorf("raise the feature level from %d to %d: %w", from, cluster.LevelFloor, err)
	}
	b.log.Info("feature level raised to the lowest that this release serves at; releases that lack it no longer open the data",
		"from", from, "to", cluster.LevelFloor)
	for _, change := range cluster.ChangesBetween(from, cluster.LevelFloor) {
		b.log.Warn("a default has changed with the feature level", "change", change)
	}
	return nil
}

// checkFounder refuses a new cluster to which the first registration, by an earlier release, has given too low a level.
func checkFounder(image *cluster.Image) error {
	if image.Level < cluster.LevelFloor {
		return belowFloor(image.Level, "a node of an earlier release has founded it")
	}
	return nil
}

func belowFloor(level cluster.Level, cause string) error {
	return fmt.Errorf("the cluster is at feature level %d, this release needs %d, and %s: %s", level, cluster.LevelFloor, cause,
		peer.UpgradeRemedy)
}
