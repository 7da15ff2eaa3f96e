package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/kafka/adminapi"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

type upgradeResult struct {
	From     int16 `json:"from"`
	To       int16 `json:"to"`
	Executed bool  `json:"executed"`
	// Changes says what the new levels do to clients without being asked.
	Changes []string `json:"changes,omitempty"`
}

// outcome says what has become of the feature level, or would.
func (r upgradeResult) outcome() string {
	switch {
	case r.From == r.To:
		return fmt.Sprintf("the feature level is %d, and no running node supports a higher one", r.From)
	case r.Executed:
		return fmt.Sprintf("raised the feature level from %d to %d", r.From, r.To)
	}
	return fmt.Sprintf("would raise the feature level from %d to %d", r.From, r.To)
}

func clusterUpgradeCommand(a *base.App) *cobra.Command {
	var (
		flags          remote.Flags
		dryRun, asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Finalise a rolling upgrade by raising the feature level",
		Long: `Raise the feature level after every node was restarted with a newer release. Until then any node can go back to the
previous release. Afterwards that release refuses to start, and the level cannot be lowered. The command lists the defaults
that change with the level; --dry-run shows them beforehand.`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				r, err := upgrade(ctx, s, dryRun)
				if err != nil {
					return err
				}
				if dryRun && r.From < int16(cluster.LevelFloor) {
					fmt.Fprintf(a.Err, "warning: this release needs feature level %d: %s\n", cluster.LevelFloor, peer.UpgradeRemedy)
				}
				if asJSON {
					return a.PrintJSON(r)
				}
				_, err = fmt.Fprintln(a.Out, strings.Join(append([]string{r.outcome()}, r.Changes...), "\n"))
				return err
			})
		},
	}
	flags.AddLocal(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "change nothing; check whether the level can be raised, and what that changes")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func upgrade(ctx context.Context, s *remote.Session, dryRun bool) (upgradeResult, error) {
	v, err := currentView(ctx, s)
	if err != nil {
		return upgradeResult{}, err
	}
	level, supported := readLevels(ctx, s, v)
	if len(supported) == 0 {
		return upgradeResult{}, errors.New("no node answers at its advertised address; see `millrace cluster status`")
	}
	r := upgradeResult{From: level, To: slices.Max(slices.Collect(maps.Values(supported)))}
	if r.To == r.From {
		return r, nil
	}
	r.Changes = cluster.ChangesBetween(cluster.Level(r.From), cluster.Level(r.To))

	req := kmsg.UpdateFeaturesRequest{ValidateOnly: dryRun,
		FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: adminapi.FeatureLevel, MaxVersionLevel: r.To, UpgradeType: 1}}}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return r, err
	}
	r.Executed = !dryRun
	return r, remote.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

// readLevels returns the cluster's feature level, and the highest level that each responding broker supports. A broker that reports
// none supports level 1.
func readLevels(ctx context.Context, s *remote.Session, v *clusterView) (level int16, supported map[int32]int16) {
	level, supported = 1, map[int32]int16{}
	requests := map[int32]kmsg.Request{}
	for _, b := range v.brokers {
		if !b.IsFenced {
			requests[b.NodeID] = &kmsg.ApiVersionsRequest{ClientSoftwareName: remote.ClientID, ClientSoftwareVersion: "1", NodeID: -1}
		}
	}
	noteLevel := func(versions *kmsg.ApiVersionsResponse) {
		for _, f := range versions.FinalizedFeatures {
			if f.Name == adminapi.FeatureLevel {
				level = max(level, f.MaxVersionLevel)
			}
		}
	}
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		versions := resp.(*kmsg.ApiVersionsResponse)
		supported[id] = 1
		for _, f := range versions.SupportedFeatures {
			if f.Name == adminapi.FeatureLevel {
				supported[id] = f.MaxVersion
			}
		}
		noteLevel(versions)
	})
	if len(supported) == 0 { // No advertised address works, but the one that the command was given does.
		ask := kmsg.ApiVersionsRequest{ClientSoftwareName: remote.ClientID, ClientSoftwareVersion: "1", NodeID: -1}
		if versions, err := ask.RequestWith(ctx, s); err == nil {
			noteLevel(versions)
		}
	}
	return level, supported
}
