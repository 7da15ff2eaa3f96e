package clustertest

import (
	"maps"
	"net"
	"strings"
	"testing"

	"millrace/cmd/broker/brokertest"
)

func TestWipedNodeWithoutItsSettingsDoesNotOpenTheCluster(t *testing.T) {
	t.Parallel()
	const authorizer = "authorizer.class.name"
	o := operated{t, brokertest.NewCluster(t, 3, authorizer+"=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true", "sasl.enabled.mechanisms=SCRAM-SHA-256")}
	for _, n := range o.Nodes {
		host, _, _ := net.SplitHostPort(n.Addr)
		n.Settings["listeners"] = "PLAINTEXT://" + n.Addr + ",SASL_PLAINTEXT://" + host + ":21094"
	}
	o.Start(t)
	o.awaitOutput("cluster status", "voters [1 2 3]")
	n := o.Node(3)
	own := n.Settings
	refused := func(message string, changes map[string]string) {
		t.Helper()
		n.Settings = maps.Clone(own)
		maps.Copy(n.Settings, changes)
		n.Spawn(t)
		o.is("exit code", n.AwaitExit(t), 1)
		o.is("the log has "+message, strings.Contains(n.Log(), message), true)
	}
	noLogins, noACLs := map[string]string{"listeners": "PLAINTEXT://" + n.Addr}, map[string]string{authorizer: ""}
	n.Stop(t)
	n.Wipe(t)
	refused("other nodes run with logins,", noLogins)
	refused("other nodes run with ACLs (authorizer.class.name),", noACLs)

	// This start ends after the node has become a member, as a kill would.
	refused("no-such.pem", map[string]string{"listeners": own["listeners"] + ",SSL://127.0.0.1:0", "ssl.keystore.location": "no-such.pem"})
	refused("last run with logins,", noLogins)

	n.Wipe(t)
	n.Settings["millrace.security.downgrade"] = "true"
	n.Restart(t)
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
