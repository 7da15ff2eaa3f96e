package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"millrace/meta/cluster"
)

// editConfigs lets edit modify a copy of each topic's newest configs, and stores those that it has changed. Topics that no longer
// exist are skipped.
func (s *Service) editConfigs(ctx context.Context, topics []*cluster.Topic, edit func(t *cluster.Topic, configs map[string]string)) error {
	change := func(seen *cluster.Topic) (r cluster.ResourceConfigs, due bool) {
		t := s.node.Image().TopicByID(seen.ID)
		if t == nil {
			return r, false
		}
		configs := map[string]string{}
		maps.Copy(configs, t.Configs)
		edit(t, configs)
		return cluster.ResourceConfigs{Kind: cluster.TopicResource, Name: t.Name, Version: t.ConfigVersion, Configs: configs},
			!maps.Equal(configs, t.Configs)
	}
	for some := range slices.Chunk(topics, topicsPerCommand) {
		var command cluster.AlterConfigs
		var changed []*cluster.Topic
		for _, t := range some {
			if r, due := change(t); due {
				command.Resources, changed = append(command.Resources, r), append(changed, t)
			}
		}
		if len(changed) == 0 {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		outcomes, err := s.node.Controller.AlterConfigs(bounded, command)
		cancel()
		if err != nil {
			return err
		}
		for i, o := range outcomes {
			// Start and a controller round may make the same change concurrently, and then one of them is refused.
			if _, due := change(changed[i]); o.Failed() && due {
				return fmt.Errorf("topic %s: %w", changed[i].Name, o.Err())
			}
		}
	}
	return nil
}
