package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
)

// FloorSurvey is what the running members say before the feature level is raised to cluster.LevelFloor.
type FloorSurvey struct {
	// Older is the address of a node whose program would serve below the floor, or "" if there is none.
	Older string
	// Keep is the lowest value of config.KeepCompressed in the members' own settings, with which no node sends a codec that it did not
	// send before. A node with a higher value keeps that while it is in its file.
	Keep config.Keep
}

// SurveyFloor waits until it finds an older node, or enough members have answered. It returns nil once raised reports that another node has
// raised the level, since an older node may serve at the floor too.
func (a *Agent) SurveyFloor(ctx context.Context, raised func() bool) (*FloorSurvey, error) {
	defer a.options.OnWait(nil)
	for {
		members := a.Meta.Members()
		answers := a.survey(ctx, a.list, addresses(members))
		if raised() {
			return nil, nil
		}
		found, awaited := judgeFloor(peer.Identity(a.Meta.Identity()), a.options.Settings.StaticKeep(), members, answers)
		if awaited == "" {
			return &found, nil
		}

		a.wait(fmt.Errorf("the feature level is raised once %s: %s", awaited, absentees(answers, a.Meta.ClusterID())))
		if !sleep.For(ctx, 5*pollInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// judgeFloor returns the result of one survey, or else what to wait for. A silent node counts as stopped only beside a majority that has
// answered, since the silent ones could otherwise be a cluster that serves.
func judgeFloor(own peer.Identity, keep config.Keep, members []meta.Member, answers []answer) (_ FloorSurvey, awaited string) {
	current := []uint64{own.Member}
	for _, r := range answers {
		ours := r.err == nil && r.id.ClusterID == own.ClusterID && r.id.Recovery == own.Recovery
		if errors.Is(r.err, peer.ErrVersion) || (ours && r.Floor < cluster.LevelFloor) {
			return FloorSurvey{Older: r.asked}, ""
		}
		if !ours {
			continue
		}
		current = append(current, r.id.Member)
		if r.Keep.Less(keep) {
			keep = r.Keep
		}
	}

	voters, answered, silent := 0, 0, false
	for _, m := range members {
		answers := slices.Contains(current, m.ID)
		silent = silent || !answers
		if m.Voter {
			voters++
		}
		if m.Voter && answers {
			answered++
		}
	}
	switch {
	case answered <= voters/2:
		return FloorSurvey{}, "a majority of the voters answers"
	case silent && keep != config.KeepNever:
		return FloorSurvey{}, "every node has told its " + config.KeepCompressed + ", whose lowest value is stored, or one starts without it"
	}
	return FloorSurvey{Keep: keep}, ""
}
