package node

import (
	"context"
	"fmt"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/rpc"
)

const staticKeepQuery rpc.Query[struct{}, config.Keep] = "node.statickeep"

func (n *Node) answerStaticKeep(context.Context, struct{}) (config.Keep, error) {
	return n.Settings().StaticKeep(), nil
}

// RaiseLevel raises the feature level, or with validateOnly says whether it could. Before cluster.LevelUnpack it stores the nodes'
// default of config.KeepCompressed, so that their files can do without it afterwards.
func (n *Node) RaiseLevel(ctx context.Context, command cluster.RaiseLevel, validateOnly bool) ([]cluster.Outcome, error) {
	image := n.Image()
	migrates := image.Level < cluster.LevelUnpack && cluster.LevelUnpack <= command.Level
	if outcomes, err := image.Check(command); err != nil || (migrates && outcomes[0].Failed()) || (validateOnly && !migrates) {
		return outcomes, err
	}

	if migrates {
		keep, err := n.leastStaticKeep(ctx, image)
		switch {
		case err != nil:
			return []cluster.Outcome{{Code: cluster.ErrUnsupportedLevel, Message: err.Error()}}, nil
		case validateOnly:
			return []cluster.Outcome{{}}, nil
		}
		if err := n.recordKeepDefault(ctx, keep); err != nil {
			return nil, err
		}
	}
	return n.Controller.RaiseLevel(ctx, command)
}

// recordKeepDefault stores keep, unless another request has raised the level meanwhile.
func (n *Node) recordKeepDefault(ctx context.Context, keep config.Keep) error {
	for image := n.Image(); image.Level < cluster.LevelUnpack; image = n.Image() {
		outcomes, err := n.Controller.AlterConfigs(ctx, image.RecordKeepDefault(keep))
		if err != nil || outcomes[0].Code != cluster.ErrConflict {
			return err
		}
	}
	return nil
}

// leastStaticKeep returns the lowest value of config.KeepCompressed in the nodes' own settings, with which no node sends a codec that it
// did not send before. A node with a higher value keeps that while it is in its file. It fails if a node that is silent could lower it.
func (n *Node) leastStaticKeep(ctx context.Context, image *cluster.Image) (config.Keep, error) {
	least := n.Settings().StaticKeep()
	var silent error
	for _, b := range image.Brokers() {
		if least == config.KeepNever || b.NodeID == n.ID || !n.Clustered() {
			continue
		}
		keep, err := staticKeepQuery.Ask(ctx, n.RPC, b.NodeID, struct{}{})
		if err != nil {
			silent = fmt.Errorf("broker %d does not tell its %s, which the new level preserves: start or remove it first",
				b.NodeID, config.KeepCompressed)
		} else if keep.Less(least) {
			least = keep
		}
	}

	if least == config.KeepNever {
		return least, nil
	}
	return least, silent
}
