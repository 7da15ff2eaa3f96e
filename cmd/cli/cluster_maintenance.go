package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/node"
)

func clusterMaintenanceCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance",
		Short: "Take a node out of service for a while, and bring it back",
		Args:  base.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return base.Usagef("name a subcommand: begin or end") },
	}
	begin := &cobra.Command{
		Use:   "begin ID",
		Short: "Move all leadership off a node, and wait until it is safe to stop",
		Long: `Move the leadership of partitions and of the cluster off a node, and wait until it is safe to stop. The node keeps its replicas,
and leads only where no other can. That lasts through restarts. Self-healing does not replace it, and no plan gives it replicas.`,
	}
	end := &cobra.Command{
		Use:   "end ID",
		Short: "End a node's maintenance, wait until it is in sync, and give it its leaders back",
	}
	cmd.AddCommand(maintenanceStep(a, begin, true, awaitSafeToStop), maintenanceStep(a, end, false, awaitBackInService))
	return cmd
}

// awaitFunc waits until a change of a node's maintenance has taken effect.
type awaitFunc func(ctx context.Context, a *base.App, s *remote.Session, id int32, deadline time.Time) error

// maintenanceStep completes a command that changes a node's maintenance, and then waits for the effect.
func maintenanceStep(a *base.App, cmd *cobra.Command, on bool, await awaitFunc) *cobra.Command {
	var client remote.Flags
	client.Add(cmd)
	wait := cmd.Flags().Duration("wait", 10*time.Minute, "exit with 1 after waiting this long; the change stays")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseUint(strings.Join(args, " "), 10, 31)
		if err != nil {
			return base.Usagef("name one node by its id: %s ID; `millrace cluster status` lists them", cmd.CommandPath())
		}
		if *wait < 0 {
			return base.Usagef("--wait must not be negative")
		}
		return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
			if err := changeMaintenance(ctx, s, adminapi.MaintenanceChange{NodeID: int32(id), On: on}); err != nil {
				return err
			}
			return await(ctx, a, s, int32(id), time.Now().Add(*wait))
		})
	}
	return cmd
}

func changeMaintenance(ctx context.Context, s *remote.Session, change adminapi.MaintenanceChange) error {
	if _, err := currentView(ctx, s); err != nil {
		return err
	}

	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{} // A broker that ignores the tag then does nothing.
	field, _ := json.Marshal(change)               // A number and a bool always marshal.
	req.UnknownTags.Set(adminapi.MaintenanceTag, field)
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return err
	}

	var message *string
	resp.UnknownTags.Each(func(tag uint32, text []byte) {
		if tag == adminapi.MaintenanceTag {
			message = new(string(text))
		}
	})
	if message == nil && resp.ErrorCode == 0 {
		return errors.New("this broker has no maintenance mode: it needs millrace 0.7 or later on all nodes")
	}
	return remote.Refusal(resp.ErrorCode, message)
}

func awaitSafeToStop(ctx context.Context, a *base.App, s *remote.Session, id int32, deadline time.Time) error {
	var verdict string
	seen := false // The node that is asked may lag behind the one that made the change.
	err := await(ctx, a, func() (string, bool, error) {
		v, err := readView(ctx, s)
		if err != nil {
			return "", false, err
		}

		m, on := v.maintenance[id]
		switch {
		case on:
			seen = true
		case seen:
			return "", false, fmt.Errorf("someone else has ended the maintenance of node %d", id)
		default:
			m.Obstacle = "the change has not reached all nodes"
		}
		verdict = fmt.Sprintf("node %d %s", id, maintenanceState(m, v.up(id)))
		switch {
		case m.Obstacle == "":
			return "", true, nil
		case time.Now().After(deadline):
			return "", false, fmt.Errorf("%s; bring the other nodes back and repeat this, or run `millrace cluster maintenance end %d`", verdict, id)
		}
		return "waiting: " + m.Obstacle, false, nil
	})
	if err == nil {
		_, err = escape.Fprintf(a.Out, "%s\n", verdict)
	}
	return err
}

// maintenanceState completes a sentence that begins with the node.
func maintenanceState(m node.Maintenance, up bool) string {
	switch {
	case m.Obstacle != "":
		return "is in maintenance, but must keep running: " + m.Obstacle
	case !up:
		return "is down for maintenance"
	case m.Dependents > 0:
		return fmt.Sprintf("is in maintenance and ready to stop, but %s will refuse acks=all or be offline meanwhile, for lack of a spare replica",
			base.Count(int64(m.Dependents), "partition"))
	}
	return "is in maintenance, and it is safe to stop it"
}

func awaitBackInService(ctx context.Context, a *base.App, s *remote.Session, id int32, deadline time.Time) error {
	var due []topicPartition
	err := await(ctx, a, func() (string, bool, error) {
		v, err := readView(ctx, s)
		if err != nil {
			return "", false, err
		}

		due = nil
		var behind int64
		for _, p := range v.partitions {
			switch {
			case p.Leader < 0 || !slices.Contains(p.origin(), id):
			case !slices.Contains(p.ISR, id):
				behind++
			case p.Replicas[0] == id && p.Leader != id:
				due = append(due, p.topicPartition)
			}
		}

		obstacle := fmt.Sprintf("node %d is catching up in %s", id, base.Count(behind, "partition"))
		if !v.up(id) {
			obstacle = fmt.Sprintf("node %d is down", id)
		} else if behind == 0 {
			return "", true, nil
		}
		if time.Now().After(deadline) {
			return "", false, fmt.Errorf("the maintenance has ended, but %s; repeat this once it is back", obstacle)
		}
		return "waiting: " + obstacle, false, nil
	})
	if err == nil {
		err = elect(ctx, s, due, false)
	}
	if err == nil {
		_, err = fmt.Fprintf(a.Out, "node %d is back in service\n", id)
	}
	return err
}

// closeToHealing keeps self-healing from using the running nodes that are being emptied.
func closeToHealing(ctx context.Context, a *base.App, s *remote.Session, v *clusterView, ids []int32) error {
	ids = slices.DeleteFunc(ids, func(id int32) bool { return !v.up(id) || v.inMaintenance(id) })
	if len(ids) == 0 || healingStatus(ctx, s) == nil {
		return nil
	}

	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if err := changeMaintenance(ctx, s, adminapi.MaintenanceChange{NodeID: id, On: true}); err != nil {
			return err
		}
		fmt.Fprintf(a.Err, "node %d is now in maintenance, so that self-healing gives it no replicas\n", id)
	}
	return nil
}

func (v *clusterView) inMaintenance(id int32) bool {
	_, on := v.maintenance[id]
	return on
}

// adviseOnMaintenance leaves the cluster healthy, so that a rolling restart can use --wait before it ends a maintenance.
func (c *clusterStatus) adviseOnMaintenance() {
	for _, n := range c.Nodes {
		if n.Maintenance != nil && n.State != "fenced" {
			c.notice("Node %d %s. `millrace cluster maintenance end %d` brings it back.",
				n.ID, escape.Text(maintenanceState(*n.Maintenance, true)), n.ID)
		}
	}
}
