package clustertest

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/cmd/broker/brokertest"
)

func TestWipedNodeWithoutItsSettingsDoesNotOpenTheCluster(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.StartCluster(t, 3, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")}
	o.awaitOutput("cluster status", "voters [1 2 3]")
	o.cli(0, "acl allow --user anna --consumer --topic orders")
	n := o.Node(3)
	n.Stop(t)
	n.Wipe(t)
	delete(n.Settings, "authorizer.class.name")
	for starts := 1; starts <= 2; starts++ {
		n.Spawn(t)
		o.is("exit code", n.AwaitExit(t), 1)
		o.is("refusals", strings.Count(n.Log(), "last run with ACLs") >= starts, true)
	}
	n.Settings["millrace.security.downgrade"] = "true"
	n.Restart(t)
	n.Stop(t)
	delete(n.Settings, "millrace.security.downgrade")
	n.Restart(t)

	// What a kill leaves between the node's admission and its catching up.
	n.Stop(t)
	o.is("marking the join", os.WriteFile(filepath.Join(n.DataDir, "joining"), nil, 0o600), nil)
	n.Spawn(t)
	o.is("exit code after an interrupted join", n.AwaitExit(t), 1)
}

func TestStatusDoesNotAdviseRemovingANodeThatLacksTheListener(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 3)}
	n := o.Node(3)
	o.Start(t)
	o.awaitOutput("cluster status", "voters [1 2 3]")
	o.cli(0, "topic create orders -r 3")
	n.Stop(t)
	host, _, _ := net.SplitHostPort(n.Addr)
	n.Settings["listeners"], n.Settings["listener.security.protocol.map"] = "OTHER://"+host+":21094", "OTHER:PLAINTEXT"
	n.Restart(t)
	o.awaitOutput("cluster status", "Node 3 has no listener of this name")
}
