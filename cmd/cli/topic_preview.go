package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka"
	"millrace/kafka/coordinator"
	"millrace/kafka/group/progress"
)

const yesHelp = "on a terminal, do not ask before a group loses records that it has not read"

var errDeclined = errors.New("nothing was changed")

// deletionPlan checks the flags of a command against the cluster, and returns the deletion that they ask for.
type deletionPlan func(context.Context, *remote.Session) (*coordinator.Deletion, error)

// previewDeletion asks a broker what a deletion would remove.
func previewDeletion(ctx context.Context, adm *remote.Session, d *coordinator.Deletion) (p coordinator.Preview, err error) {
	cluster, err := adm.Brokers(ctx)
	if err != nil {
		return p, err
	}

	ctx, cancel := adm.Traffic.WithTimeout(ctx, adm.Timeout)
	defer cancel()
	req := kafka.PreviewRequest(d)
	req.TimeoutMillis = adm.BrokerTimeout()
	resp, err := req.RequestWith(ctx, adm.Raw.Broker(int(cluster.ControllerID)))
	if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return p, fmt.Errorf("topic %s: node %d has sent no preview within %v; --timeout waits longer",
			d.Topic, cluster.ControllerID, adm.Timeout)
	}
	if err == nil {
		p, err = kafka.PreviewOf(resp)
	}
	return p, remote.Explain(d.Topic, err)
}

// showDeletion carries out a --dry-run.
func showDeletion(ctx context.Context, a *base.App, client *remote.Flags, plan deletionPlan, asJSON bool) error {
	return client.Admin(ctx, func(ctx context.Context, adm *remote.Session) error {
		d, err := plan(ctx, adm)
		if err != nil {
			return err
		}
		p, err := previewDeletion(ctx, adm, d)
		switch {
		case err != nil:
			return err
		case p.Refused:
			return fmt.Errorf("topic %s: %s", d.Topic, deletionPolicy(ctx, adm, d.Topic))
		case asJSON:
			return a.PrintJSON(p)
		}
		writePreview(a.Out, &p)
		fmt.Fprintln(a.Err, "nothing was changed")
		return nil
	})
}

func writePreview(w io.Writer, p *coordinator.Preview) {
	switch {
	case p.Records > 0:
		writeRemoved(w, p)
		writeLosers(w, p)
	case p.Complete:
		escape.Fprintf(w, "This deletes no record of %s now.\n", p.Topic)
	}

	for _, g := range p.Expiring {
		escape.Fprintf(w, "Group %s may lose records in %s, unless it reads them first.\n", g.Group, progress.Span(g.Seconds))
	}
	if p.ExpiringLeft > 0 {
		fmt.Fprintf(w, "Unread records expire sooner for %s, not shown here.\n", base.Count(int64(p.ExpiringLeft), "group"))
	}
	if !p.Complete {
		fmt.Fprintln(w, "Not all was examined, since share groups have too many partitions: other groups may lose records too.")
	}
}

func writeRemoved(w io.Writer, p *coordinator.Preview) {
	bound := ""
	if p.AtMost {
		bound = "at most "
	}
	escape.Fprintf(w, "This deletes %s%s in %s of %s, about %s of each replica", bound, base.Count(p.Records, "record"),
		base.Count(int64(len(p.Partitions)), "partition"), p.Topic, base.Size(p.Bytes))
	if p.Newest != nil {
		fmt.Fprintf(w, ", up to %s", p.Newest.Format(time.RFC3339))
	}
	fmt.Fprintln(w, ".")

	if p.Compactable > 0 {
		fmt.Fprintf(w, "Of these, %d are left to compaction, which keeps the last value of each key. Their keys were not examined.\n",
			p.Compactable)
	}
	if p.Later > 0 {
		fmt.Fprintf(w, "Of these, %d stay until the newest record of their segment is too old as well.\n", p.Later)
	}
	for _, c := range p.Partitions {
		if c.FreesFrom > 0 {
			fmt.Fprintf(w, "Partition %d may free no space, since its disk lacks room to copy what stays. Deleting before offset %d would.\n",
				c.Partition, c.FreesFrom)
		}
	}
}

func writeLosers(w io.Writer, p *coordinator.Preview) {
	for _, g := range p.Groups {
		escape.Fprintf(w, "Group %s has not read %d of them", g.Group, g.Unread)
		if g.Uncommitted > 0 {
			fmt.Fprintf(w, ", counting all %d in partitions where it has no offset", g.Uncommitted)
		}
		fmt.Fprintln(w, ".")
	}
	if p.GroupsLeft > 0 {
		fmt.Fprintf(w, "Some are unread by %s, not shown here.\n", base.Count(int64(p.GroupsLeft), "group"))
	} else if len(p.Groups) == 0 && p.Complete {
		fmt.Fprintln(w, "No group has an offset before them.")
	}
}

// asks reports whether all three standard streams are a terminal, at which a person can answer.
func asks(a *base.App) bool { return a.InTerminal && a.OutTerminal && a.Terminal }

// confirmDeletion asks before a deletion by which a group would, or might, lose records. It returns errDeclined unless the answer is
// yes. It has a session of its own, so that the wait for the answer uses up no timeout.
func confirmDeletion(ctx context.Context, a *base.App, client *remote.Flags, plan deletionPlan) error {
	p := coordinator.Preview{Complete: true}
	var unknown error
	if err := client.Admin(ctx, func(ctx context.Context, adm *remote.Session) error {
		d, err := plan(ctx, adm)
		if err == nil && !keepsAsMuch(d, currentConfigs(ctx, adm, d)) {
			p, unknown = previewDeletion(ctx, adm, d)
		}
		return err
	}); err != nil {
		return err
	}

	harmless := p.Complete && len(p.Groups)+p.GroupsLeft+len(p.Expiring)+p.ExpiringLeft == 0
	switch {
	case unknown == nil && (harmless || p.Refused):
		return nil
	case errors.Is(unknown, kafka.ErrNoPreview):
		escape.Fprintf(a.Err, "warning: it is not known whether a group loses records: %s\n", kafka.ErrNoPreview)
		return nil
	case unknown != nil:
		escape.Fprintf(a.Err, "It is not known whether a group would lose records: %s\n", unknown)
	default:
		writePreview(a.Err, &p)
	}

	fmt.Fprint(a.Err, "Go on? [y/N] ")
	answer, _ := bufio.NewReader(a.In).ReadString('\n') // The end of the input is a no.
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return errDeclined
	}
	return nil
}

// currentConfigs returns the configs of a topic for which a deletion sets some, as far as the broker tells them.
func currentConfigs(ctx context.Context, adm *remote.Session, d *coordinator.Deletion) map[string]string {
	if len(d.Set) == 0 {
		return nil
	}
	values := map[string]string{}
	resources, _ := adm.DescribeTopicConfigs(ctx, d.Topic) // A config that is not known counts as lowered.
	for _, r := range resources {
		for _, c := range r.Configs {
			values[c.Key] = c.MaybeValue()
		}
	}
	return values
}

// keepsAsMuch reports whether a deletion is a change of configs that certainly lowers no retention.
func keepsAsMuch(d *coordinator.Deletion, current map[string]string) bool {
	if len(d.Before) > 0 || slices.ContainsFunc(d.Reset, isRetention) {
		return false
	}
	compacted := current["cleanup.policy"] != "delete"
	for name, value := range d.Set {
		from, fromErr := strconv.ParseFloat(current[name], 64)
		to, toErr := strconv.ParseFloat(value, 64)
		raised := toErr == nil && (to < 0 || (fromErr == nil && 0 <= from && from <= to))
		if isRetention(name) && (compacted || !pacesCompaction(name)) && !raised && value != current[name] {
			return false
		}
	}
	return true
}
