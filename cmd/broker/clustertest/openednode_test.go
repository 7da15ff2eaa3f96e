package clustertest

import (
	"maps"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"millrace/cmd/broker/brokertest"
	"millrace/meta/config"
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
	refused("other nodes run with logins,", map[string]string{"listeners": noLogins["listeners"], downgrade: "true"})
	// It passes its own check, but its anonymous clients are super users.
	refused("and the joining node does not", map[string]string{"super.users": "User:ANONYMOUS"})
	n.Settings = own
	n.Restart(t)
}

const downgrade = "millrace.security.downgrade"

func TestSecuredNodeWithoutASecretAdmitsOnlyWhomItLists(t *testing.T) {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 1, "authorizer.class.name="+config.StandardAuthorizer)}
	o.Start(t)
	member, joiner := o.Node(1), o.NewNode()
	audited := func(kind string) {
		t.Helper()
		line := regexp.MustCompile(`"` + kind + `","component":"audit","address":"` + joiner.PeerAddr)
		brokertest.Eventually(t, "the audit log has "+kind, func() bool { return line.MatchString(member.Log()) })
	}
	joiner.Spawn(t)
	o.is("exit code", joiner.AwaitExit(t), 1)
	o.is("the joiner is told why", strings.Contains(joiner.Log(), "admits only the addresses in its own --cluster"), true)
	audited("node refused")
	o.is("doctor warns", strings.Contains(doctorOf(t, member), "warning  cluster secret: none"), true)

	member.Stop(t)
	member.List += "," + joiner.PeerAddr
	member.Restart(t)
	joiner.Restart(t)
	audited("node joined")
}

func doctorOf(t *testing.T, n *brokertest.Node) string {
	binary, _ := brokertest.Binary() // it runs already
	out, _ := exec.CommandContext(t.Context(), binary, "doctor", "--data-dir", n.DataDir).CombinedOutput()
	t.Logf("%s", out)
	return string(out)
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
