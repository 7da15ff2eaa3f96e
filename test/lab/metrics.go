package lab

import (
	"strconv"
	"strings"

	bt "millrace/test/brokertest"
)

// Gauge returns the first sample of a metric, whatever its labels. In a lab that needs the admin token.
func (l *Lab) Gauge(n *bt.Node, name string) float64 {
	l.T.Helper()
	_, page := n.AskAdmin(l.T, "GET", "/metrics", "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			l.Check(err)
			return value
		}
	}
	l.T.Fatalf("node %d has no metric %s", n.ID, name)
	return 0
}

// SpaceLow evaluates this alert:
//
//	MillraceSpaceLow: millrace_engine_space_low == 1
func (l *Lab) SpaceLow(n *bt.Node) bool { return l.Gauge(n, "millrace_engine_space_low") == 1 }
