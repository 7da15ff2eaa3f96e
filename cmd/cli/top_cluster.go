package cli

import (
	"fmt"
	"io"
	"strings"

	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

// clusterHealth holds the fields of /api/cluster that top uses.
type clusterHealth struct {
	Disconnected string `json:"disconnected"`
	Partitions   struct {
		Offline         int `json:"offline"`
		UnderMinISR     int `json:"under_min_isr"`
		UnderReplicated int `json:"under_replicated"`
		Corrupt         int `json:"corrupt"`
		LostRecords     int `json:"lost_records"`
	} `json:"partitions"`
	Nodes []struct {
		ID     int32  `json:"node_id"`
		State  string `json:"state"`
		Report struct {
			Health string `json:"health"`
		} `json:"report"`
		Findings []string `json:"findings,omitempty"` // of a node without a report
		Down     bool     `json:"down,omitempty"`     // It is fenced, and no node gets an answer from it.
	} `json:"nodes"`
}

// write prints the cluster's health. It omits a message that health, the node's own, already contains.
func (c *clusterHealth) write(out io.Writer, health string) {
	var down []string
	for _, n := range c.Nodes {
		if n.Down {
			n.State = "down"
		}
		if n.State != "up" {
			down = append(down, fmt.Sprintf("node %d is %s", n.ID, n.State))
		}
	}
	p := c.Partitions
	partitions := fmt.Sprintf("%d offline, %d under-replicated, %d under min ISR", p.Offline, p.UnderReplicated, p.UnderMinISR)
	if c.Disconnected != "" { // the counts are those of the last contact
		partitions = "see `millrace cluster status`"
	}
	fmt.Fprintf(out, "cluster: %d of %d nodes up; partitions: %s\n", len(c.Nodes)-len(down), len(c.Nodes), partitions)
	if len(down) > 0 {
		escape.Fprintf(out, "UNHEALTHY: %s\n", strings.Join(down, ", "))
	}
	c.writeDamage(out)
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.Report.Health + strings.Join(n.Findings, "\n")) {
			if line = strings.TrimSpace(line); !strings.Contains(health, line) {
				escape.Fprintf(out, "UNHEALTHY: node %d: %s\n", n.ID, line)
			}
		}
	}
	if !strings.Contains(health, c.Disconnected) {
		escape.Fprintf(out, "UNHEALTHY: %s\n", c.Disconnected)
	}
}

func (c *clusterHealth) writeDamage(out io.Writer) {
	if damaged := c.Partitions.Corrupt + c.Partitions.LostRecords; damaged > 0 {
		fmt.Fprintf(out, "UNHEALTHY: damaged records in %s, which `millrace cluster status` names\n", base.Count(int64(damaged), "partition"))
	}
}
