package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/kafka/coordinator"
)

type alterFlags struct {
	partitions       int32
	factor           int16
	throttle         rateFlag
	room             roomFlags
	dryRun, yes      bool
	configs, deleted []string
	all, asJSON      bool
}

func topicAlterCommand(a *base.App) *cobra.Command {
	var (
		client remote.Flags
		f      alterFlags
	)
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Add partitions, change the replication factor, set and reset configs",
		Example: `  millrace topic alter orders --partitions 24
  millrace topic alter orders --config retention.ms=12h --delete-config segment.bytes
  millrace topic alter orders --config retention.ms=1h --dry-run
  millrace topic alter --all --replication-factor 3 --throttle 50MB`,
		Args: oneTopicOrAll,
		RunE: func(cmd *cobra.Command, names []string) error {
			changes, err := f.changes(a, cmd)
			if err != nil {
				return err
			}
			plan := func(ctx context.Context, s *remote.Session) (*coordinator.Deletion, error) {
				return deletionBy(ctx, s, names[0], changes)
			}
			if f.dryRun && len(changes) > 0 {
				return showDeletion(cmd.Context(), a, &client, plan, f.asJSON)
			}
			if !f.yes && asks(a) && slices.ContainsFunc(changes, concernsRetention) {
				if err := confirmDeletion(cmd.Context(), a, &client, plan); err != nil {
					return err
				}
			}

			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) (err error) {
				var results []topicResult
				if !f.all {
					results = []topicResult{{Topic: names[0], Result: "altered"}}
					err = alterTopic(ctx, s, names[0], changes, f.partitions > 0, int(f.partitions))
				}
				if err == nil && f.factor > 0 {
					results, err = setReplicationFactor(ctx, a, s, names, f)
				}
				if err != nil && f.all {
					return err
				} else if err != nil {
					results = []topicResult{{Topic: names[0], Result: "failed", Error: err.Error()}}
				}
				return reportTopics(a, f.asJSON, results)
			})
		},
	}
	client.Add(cmd)
	f.throttle.add(cmd)
	f.room.add(cmd)
	flags := cmd.Flags()
	flags.Int32VarP(&f.partitions, "partitions", "p", 0, "new number of partitions; it can only grow")
	flags.Int16VarP(&f.factor, "replication-factor", "r", 0, "new number of replicas; waits until they are in sync")
	flags.BoolVar(&f.all, "all", false, "change the replication factor of all topics")
	flags.StringArrayVarP(&f.configs, "config", "c", nil, "NAME=VALUE of a topic config to set; repeatable")
	flags.StringArrayVar(&f.deleted, "delete-config", nil, "NAME of a topic config to reset to its default; repeatable")
	flags.BoolVar(&f.dryRun, "dry-run", false,
		"only show the moves of --replication-factor, or what retention and compaction would delete under the new configs")
	flags.BoolVarP(&f.yes, "yes", "y", false, yesHelp)
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	return cmd
}

// changes checks the flags and returns the changes of configs.
func (f *alterFlags) changes(a *base.App, cmd *cobra.Command) (changes []kadm.AlterConfig, err error) {
	values, err := parseConfigs(a, "config", f.configs)
	if err != nil {
		return nil, err
	}

	for name, value := range values {
		if slices.Contains(f.deleted, name) {
			return nil, base.Usagef("--config and --delete-config both name %s", name)
		}
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value})
	}
	for _, name := range f.deleted {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	switch grow, resize := cmd.Flags().Changed("partitions"), cmd.Flags().Changed("replication-factor"); {
	case !grow && !resize && len(changes) == 0:
		err = base.Usagef("say what to alter: --partitions, --replication-factor, --config or --delete-config")
	case grow && f.partitions < 1:
		err = base.Usagef("--partitions %d must be at least 1", f.partitions)
	case resize && f.factor < 1:
		err = base.Usagef("--replication-factor %d must be at least 1", f.factor)
	case f.all && (grow || len(changes) > 0):
		err = base.Usagef("--all can be used only with --replication-factor")
	case f.throttle > 0 && !resize:
		err = base.Usagef("--throttle needs --replication-factor")
	case f.room != roomFlags{} && !resize:
		err = base.Usagef("--keep-free and --allow-fewer-racks need --replication-factor")
	case f.dryRun && (grow || (resize && len(changes) > 0)):
		err = base.Usagef("--dry-run can be used only with --replication-factor, or only with --config and --delete-config")
	}
	return changes, err
}

func concernsRetention(c kadm.AlterConfig) bool { return isRetention(c.Name) }

// isRetention reports whether a change of a config can make records go sooner.
func isRetention(config string) bool {
	return pacesCompaction(config) ||
		slices.Contains([]string{"retention.ms", "retention.bytes", "cleanup.policy", "remote.storage.enable"}, config)
}

// pacesCompaction reports whether a lower value of a config makes compaction remove records sooner.
func pacesCompaction(config string) bool {
	return slices.Contains([]string{"min.compaction.lag.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio", "delete.retention.ms",
		"segment.ms", "segment.bytes"}, config)
}

// deletionBy has the broker validate changes of configs, and returns them as a deletion.
func deletionBy(ctx context.Context, adm *remote.Session, topic string, changes []kadm.AlterConfig) (*coordinator.Deletion, error) {
	responses, err := adm.ValidateAlterTopicConfigs(ctx, changes, topic)
	if err = cmp.Or(err, refusalOfConfigs(topic, responses)); err != nil {
		return nil, err
	}

	d := &coordinator.Deletion{Topic: topic, Set: map[string]string{}}
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig {
			d.Reset = append(d.Reset, c.Name)
		} else {
			d.Set[c.Name] = base.Deref(c.Value)
		}
	}
	return d, nil
}

func refusalOfConfigs(topic string, responses kadm.AlterConfigsResponses) error {
	for _, r := range responses {
		if r.Err != nil {
			return remote.Explain(topic, remote.WithMessage(r.Err, r.ErrMessage))
		}
	}
	return nil
}

func alterTopic(ctx context.Context, adm *remote.Session, topic string, changes []kadm.AlterConfig, grow bool, partitions int) error {
	// Change the configs first. The broker validates them together, so an invalid one leaves the topic unchanged.
	if len(changes) > 0 {
		responses, err := adm.AlterTopicConfigs(ctx, changes, topic)
		if err = cmp.Or(err, refusalOfConfigs(topic, responses)); err != nil {
			return err
		}
	}
	if !grow {
		return nil
	}
	responses, err := adm.UpdatePartitions(ctx, partitions, topic)
	if err != nil {
		return err
	}
	for _, r := range responses {
		if r.Err != nil {
			err := remote.Explain(topic, remote.WithMessage(r.Err, r.ErrMessage))
			if len(changes) > 0 {
				err = fmt.Errorf("%w (the configs were changed)", err)
			}
			return err
		}
	}
	return nil
}
