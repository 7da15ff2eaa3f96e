package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/meta/config"
	"millrace/node"
)

// topicDescription is a topic as --json prints it.
type topicDescription struct {
	Topic             string                 `json:"topic"`
	ID                string                 `json:"id"`
	ReplicationFactor int                    `json:"replication_factor"`
	Configs           []configDescription    `json:"configs"`
	Compression       *topicCompression      `json:"compression,omitempty"`
	Inherited         map[string]string      `json:"inherited,omitempty"` // from the source of a mirror, by stored name
	Partitions        []partitionDescription `json:"partitions"`
	Tier              *node.TierFigures      `json:"tier,omitempty"`
	Space             *topicSpace            `json:"space,omitempty"`

	configsDenied  bool
	partitionCount int // Includes those that troubleFlags leave out.
	replicaCount   int
}

type configDescription struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// topicCompression is the compression.type in force, unless that is the plain default.
type topicCompression struct {
	Value  string `json:"value"`
	Origin string `json:"origin"`
}

type partitionDescription struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	StartOffset int64   `json:"start_offset"`
	EndOffset   int64   `json:"end_offset"`
	Unavailable string  `json:"unavailable,omitempty"` // why it has no leader, or none that answers

	Tier *node.TierReport `json:"tier,omitempty"`
}

func topicDescribeCommand(a *base.App) *cobra.Command {
	var (
		flags   remote.Flags
		trouble troubleFlags
		order   topicOrder
		all     bool
		asJSON  bool
	)
	cmd := &cobra.Command{
		Use:   "describe [TOPIC...]",
		Short: "Show sizes, partitions, offsets and configs of the named topics, or of all",
		Args:  cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, adm *remote.Session) error {
				described, err := describeTopics(ctx, adm, names, all)
				if err != nil {
					return err
				}
				if len(described) > 0 && described[0].configsDenied {
					fmt.Fprintln(a.Err, "warning: configs are left out: they need the DESCRIBE_CONFIGS permission on each topic")
				}
				explainUnavailable(ctx, adm, described)
				addTierReports(ctx, adm, described)
				space := readSpace(ctx, adm, adminapi.TagTopicSpace)
				for i := range described {
					t := &described[i]
					t.Space = spaceOf(space, t.Topic, t.replicaCount)
				}
				slices.SortStableFunc(described, func(x, y topicDescription) int { return order.compare(x.Space, y.Space) })
				if trouble.given() {
					described, err = keepTroubled(ctx, adm, described, trouble)
					if err != nil {
						return err
					}
				}
				if asJSON {
					return a.PrintJSON(described)
				}
				for i := range described {
					if err := printTopic(a, &described[i], i > 0); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	flags.Add(cmd)
	trouble = addTroubleFlags(cmd)
	order.add(cmd)
	cmd.Flags().BoolVar(&all, "all-configs", false, "also show configs that have their default value")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func describeTopics(ctx context.Context, adm *remote.Session, names []string, allConfigs bool) ([]topicDescription, error) {
	details, err := topics(ctx, adm, names...)
	if err != nil {
		return nil, err
	}
	var errs []error
	set := kadm.TopicsSet{}
	for _, d := range details {
		set.Add(d.Topic, d.Partitions.Numbers()...)
		if d.Err != nil {
			errs = append(errs, remote.Explain(d.Topic, d.Err))
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	starts, err := knownOffsets(ctx, adm, offsetQuery{at: logStart}, set)
	if err != nil {
		return nil, err
	}
	ends, err := knownOffsets(ctx, adm, offsetQuery{at: logEnd}, set)
	if err != nil {
		return nil, err
	}
	configs, err := adm.DescribeTopicConfigs(ctx, names...)
	denied := errors.Is(err, kerr.TopicAuthorizationFailed)
	if denied {
		configs = nil
	} else if err != nil {
		return nil, err
	}
	list := make([]topicDescription, 0, len(details))
	for _, d := range details {
		t := topicDescription{
			Topic: d.Topic, ID: remote.TopicID(d.ID), ReplicationFactor: d.Partitions.NumReplicas(),
			Configs: []configDescription{}, configsDenied: denied, partitionCount: len(d.Partitions), replicaCount: countReplicas(d),
		}
		for _, p := range d.Partitions.Sorted() {
			row := partitionDescription{Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
				Replicas: p.Replicas, ISR: append([]int32{}, p.ISR...), StartOffset: -1, EndOffset: -1}
			if o, ok := starts[topicPartition{d.Topic, p.Partition}]; ok && o.Err == nil {
				row.StartOffset = o.Offset
			}
			if o, ok := ends[topicPartition{d.Topic, p.Partition}]; ok && o.Err == nil {
				row.EndOffset = o.Offset
			}
			t.Partitions = append(t.Partitions, row)
		}
		for _, rc := range configs {
			if rc.Name != d.Topic {
				continue
			}
			if rc.Err != nil {
				return nil, remote.Explain(d.Topic, remote.WithMessage(rc.Err, rc.ErrMessage))
			}
			for _, c := range rc.Configs {
				if allConfigs || c.Source == kmsg.ConfigSourceDynamicTopicConfig {
					t.Configs = append(t.Configs, configDescription{c.Key, c.Value, c.Source.String()})
				}
			}
			t.Compression = compressionOf(rc.Configs)
			t.Inherited = inheritedValues(rc.Configs)
		}
		list = append(list, t)
	}
	return list, nil
}

// keepTroubled drops the partitions that the flags do not select, and the topics that have none left.
func keepTroubled(ctx context.Context, adm *remote.Session, list []topicDescription, f troubleFlags) ([]topicDescription, error) {
	affected, err := f.partitions(ctx, adm)
	for i := range list {
		t := &list[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p partitionDescription) bool {
			_, selected := slices.BinarySearch(affected[t.Topic], p.Partition)
			return !selected
		})
	}
	return slices.DeleteFunc(list, func(t topicDescription) bool { return len(t.Partitions) == 0 }), err
}

func compressionOf(configs []kadm.Config) *topicCompression {
	for _, c := range configs {
		described := kmsg.DescribeConfigsResponseResourceConfig{Name: c.Key}
		for _, s := range c.Synonyms {
			described.ConfigSynonyms = append(described.ConfigSynonyms,
				kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: s.Key, Value: s.Value, Source: s.Source})
		}
		if origin := adminapi.CompressionOrigin(&described); origin != "" {
			return &topicCompression{Value: c.MaybeValue(), Origin: origin}
		}
	}
	return nil
}

// inheritedValues leaves out the default that an upgrade has stored for all brokers under such a name.
func inheritedValues(configs []kadm.Config) map[string]string {
	values := map[string]string{}
	for _, c := range configs {
		for _, synonym := range c.Synonyms {
			if config.IsInherited(synonym.Key) && synonym.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig {
				values[synonym.Key] = base.Deref(synonym.Value)
			}
		}
	}
	return values
}

func printTopic(a *base.App, t *topicDescription, separate bool) error {
	if separate {
		if _, err := fmt.Fprintln(a.Out); err != nil {
			return err
		}
	}
	partitions, replicas := base.Count(int64(t.partitionCount), "partition"), base.Count(int64(t.ReplicationFactor), "replica")
	if _, err := escape.Fprintf(a.Out, "%s  id %s, %s, %s\n", t.Topic, t.ID, partitions, replicas); err != nil {
		return err
	}
	for _, c := range t.Configs {
		value := "(null)"
		if c.Value != nil {
			value = *c.Value
		}
		if _, err := escape.Fprintf(a.Out, "  %s=%s\n", c.Name, value); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.Inherited)) {
		if _, err := escape.Fprintf(a.Out, "  %s=%s\n", name, t.Inherited[name]); err != nil {
			return err
		}
	}
	if c := t.Compression; c != nil {
		if _, err := escape.Fprintf(a.Out, "  compression: %s, from %s\n", c.Value, c.Origin); err != nil {
			return err
		}
	}
	if err := t.Space.print(a); err != nil {
		return err
	}
	return a.Table(func(w *tabwriter.Writer) {
		if t.Tier != nil {
			fmt.Fprintf(w, "  %s\n", tierSummary(*t.Tier))
		}
		fmt.Fprintln(w, "PARTITION\tLEADER\tEPOCH\tREPLICAS\tISR\tSTART\tEND\tOFFSETS")
		for _, p := range t.Partitions {
			offsets := int64(-1)
			if p.StartOffset >= 0 {
				offsets = p.EndOffset - p.StartOffset
			}
			escape.Fprintf(w, "%d\t%s\t%d\t%v\t%v\t%s\t%s\t%s\n", p.Partition, known(int64(p.Leader)), p.LeaderEpoch, p.Replicas, p.ISR,
				known(p.StartOffset), known(p.EndOffset), known(offsets))
		}
		writeTierRows(w, t)
		writeUnavailable(w, t.Partitions)
	})
}
