package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/kafka/call"
)

// pinList is the result of cluster pins.
type pinList struct {
	Lifted bool               `json:"lifted"`
	Pins   map[string][]int32 `json:"pins"` // the partitions by topic
}

func clusterPinsCommand(a *base.App) *cobra.Command {
	var client remote.Flags
	var lift, asJSON bool
	cmd := &cobra.Command{
		Use:   "pins [TOPIC...]",
		Short: "List the partitions that self-healing leaves where you put them",
		Long: `List the pinned partitions of some topics, or of all. An explicit assignment of replicas and cluster balance --by pin a partition.
Self-healing then moves it only to replace a replica that has failed. --lift lets it move the listed partitions for racks and new nodes again.`,
		Example: `  millrace cluster pins
  millrace cluster pins orders --lift`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				pins, err := readPins(ctx, s, topics)
				if err != nil {
					return err
				}
				if lift {
					for _, topic := range slices.Sorted(maps.Keys(pins)) {
						if err := liftPins(ctx, s, topic); err != nil {
							return fmt.Errorf("lift the pins of %s: %w", topic, err)
						}
					}
				}

				list := pinList{Lifted: lift, Pins: pins}
				if asJSON {
					return a.PrintJSON(list)
				}
				return a.Table(list.write)
			})
		},
	}
	client.Add(cmd)
	cmd.Flags().BoolVar(&lift, "lift", false, "lift the listed pins")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// readPins returns the pinned partitions of the named topics, or of all if there are no names.
func readPins(ctx context.Context, s *remote.Session, topics []string) (map[string][]int32, error) {
	v, err := readView(ctx, s)
	if err != nil {
		return nil, err
	}
	if _, err := v.choose(topics); err != nil {
		return nil, err
	}

	byBroker, err := clusterReport[map[string][]int32](ctx, s, adminapi.TagPins)
	if err != nil {
		return nil, err
	}
	for _, pins := range byBroker {
		maps.DeleteFunc(pins, func(topic string, _ []int32) bool { return len(topics) > 0 && !slices.Contains(topics, topic) })
		return pins, nil
	}
	return nil, errors.New("this broker does not list pins: that needs millrace 0.8 or later")
}

func liftPins(ctx context.Context, s *remote.Session, topic string) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{} // A broker that ignores the tag then does nothing.
	req.UnknownTags.Set(adminapi.UnpinTag, []byte(topic))
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return err
	}

	message, answered := call.Tagged(&resp.UnknownTags, adminapi.UnpinTag)
	if !answered && resp.ErrorCode == 0 {
		return errors.New("it needs millrace 0.8 or later on all nodes")
	}
	return remote.Refusal(resp.ErrorCode, call.TextOrNull(string(message)))
}

func (l pinList) write(w *tabwriter.Writer) {
	if len(l.Pins) > 0 {
		fmt.Fprintln(w, "TOPIC\tPARTITIONS")
	}
	var count int64
	for _, topic := range slices.Sorted(maps.Keys(l.Pins)) {
		escape.Fprintf(w, "%s\t%v\n", topic, l.Pins[topic])
		count += int64(len(l.Pins[topic]))
	}

	if l.Lifted {
		fmt.Fprintf(w, "lifted %s\n", base.Count(count, "pin"))
	} else {
		fmt.Fprintf(w, "%s pinned\n", base.Count(count, "partition"))
	}
}
