package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/perf/forecast"
)

// readSpace asks for the sizes and the forecast. They are empty if the broker does not say.
func readSpace(ctx context.Context, s *remote.Session, tag uint32) forecast.Cluster {
	byNode, _ := clusterReport[forecast.Cluster](ctx, s, tag) // The rest of a command's output still holds.
	for _, c := range byNode {
		return c
	}
	return forecast.Cluster{}
}

// topicSpace is the sizes of a topic as --json prints them. nil stands for unknown ones.
type topicSpace struct {
	forecast.Topic
	Ratio           float64 `json:"ratio"`
	ReplicasMissing int     `json:"replicas_missing,omitempty"`
}

func spaceOf(c forecast.Cluster, topic string, replicas int) *topicSpace {
	t, reported := c.Topics[topic]
	if !reported {
		return nil
	}
	return &topicSpace{t, t.Ratio(), max(replicas-t.Replicas, 0)}
}

func countReplicas(t kadm.TopicDetail) (replicas int) {
	for _, p := range t.Partitions {
		replicas += len(p.Replicas)
	}
	return replicas
}

const topicSpaceHead = "DISK\tOF IT PREALLOCATED\tSTORE\tRATIO AT REST\tGROWTH/DAY\tLEVELS OFF AT"

func (t *topicSpace) cells() string {
	if t == nil {
		return "-\t-\t-\t-\t-\t-"
	}
	store, growth := "-", "-"
	if t.StoreBytes > 0 {
		store = base.Size(t.StoreBytes)
	}
	if t.CoversDay() {
		growth = signedSize(t.Growth)
	}
	return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s",
		base.Size(t.UsedBytes()), base.Size(t.PreallocatedBytes), store, t.RatioCell(), growth, t.Level())
}

func signedSize(bytes int64) string {
	if bytes < 0 {
		return "-" + base.Size(-bytes)
	}
	return "+" + base.Size(bytes)
}

// print writes the lines of `topic describe`.
func (t *topicSpace) print(a *base.App) error {
	if t == nil {
		return nil
	}

	replicas := "all replicas"
	if t.ReplicasMissing > 0 {
		replicas = fmt.Sprintf("%d of %d replicas", t.Replicas, t.Replicas+t.ReplicasMissing)
	}
	text := fmt.Sprintf("  %s take %s\n", replicas, t.Usage())
	if compression := t.Compression(); compression != "" {
		text += "  " + compression + "\n"
	}
	if t.CoversDay() {
		text += fmt.Sprintf("  new records take %s a day, and the size changes by %s a day\n", base.Size(t.Intake), signedSize(t.Growth))
	}
	_, err := fmt.Fprintf(a.Out, "%s  %s\n", text, t.Outlook())
	return err
}

// topicOrder is the flag --sort.
type topicOrder string

const orderByName topicOrder = "name"

func (o *topicOrder) add(cmd *cobra.Command) {
	*o = orderByName
	cmd.Flags().Var(o, "sort", "by name, or with the largest first by "+strings.Join(forecast.TopicOrders, ", "))
}

func (o *topicOrder) Type() string   { return "order" }
func (o *topicOrder) String() string { return string(*o) }
func (o *topicOrder) Set(text string) error {
	if topicOrder(text) != orderByName && !slices.Contains(forecast.TopicOrders, text) {
		return fmt.Errorf("%q is not one of name, %s", text, strings.Join(forecast.TopicOrders, ", "))
	}
	*o = topicOrder(text)
	return nil
}

// compare is for a stable sort of topics that are in the order of their names.
func (o topicOrder) compare(x, y *topicSpace) int {
	if o == orderByName {
		return 0
	}
	figures := func(t *topicSpace) *forecast.Topic {
		if t == nil {
			return &forecast.Topic{}
		}
		return &t.Topic
	}
	return forecast.CompareTopics(string(o), figures(x), figures(y))
}

// writeDisks writes the table of `cluster status`.
func writeDisks(w io.Writer, disks []forecast.Disk) {
	if len(disks) > 0 {
		fmt.Fprintln(w, "\nNODE\tDIRECTORY\tSIZE\tFREE\tRECORDS\tPREALLOCATED\tRATIO AT REST\tFORECAST")
	}
	for _, d := range disks {
		escape.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", d.Node, d.Directory, base.Size(d.TotalBytes), base.Size(d.FreeBytes),
			base.Size(d.DiskBytes), base.Size(d.PreallocatedBytes), d.RatioCell(), d.Outlook())
	}
}
