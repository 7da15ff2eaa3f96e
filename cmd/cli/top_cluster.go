package cli

import (
	"fmt"
	"io"
	"strings"

	"millrace/cmd/escape"
)

// clusterHealth is what top takes from /api/cluster.
type clusterHealth struct {
	Disconnected string `json:"disconnected"`
	Partitions   struct {
		Offline         int `json:"offline"`
		UnderMinISR     int `json:"under_min_isr"`
		UnderReplicated int `json:"under_replicated"`
	} `json:"partitions"`
	Nodes []struct {
		ID    int32  `json:"node_id"`
		State string `json:"state"`
	} `json:"nodes"`
}

func (c *clusterHealth) write(out io.Writer) {
	var down []string
	for _, n := range c.Nodes {
		if n.State != "up" {
			down = append(down, fmt.Sprintf("node %d is %s", n.ID, n.State))
		}
	}
	p := c.Partitions
	fmt.Fprintf(out, "cluster: %d of %d nodes up; partitions: %d offline, %d under-replicated, %d under min ISR\n",
		len(c.Nodes)-len(down), len(c.Nodes), p.Offline, p.UnderReplicated, p.UnderMinISR)
	if len(down) > 0 {
		escape.Fprintf(out, "NOT WELL: %s\n", strings.Join(down, ", "))
	}
	if c.Disconnected != "" {
		escape.Fprintf(out, "NOT WELL: %s\n", c.Disconnected)
	}
}
