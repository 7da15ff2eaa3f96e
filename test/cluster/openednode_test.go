package cluster

import (
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"millrace/meta/config"
	"millrace/test/brokertest"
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
	o.is("equal nodes draw a warning", strings.Contains(o.Node(1).Log(), "unfinished"), false)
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

	// This start fails after the node has become a member, which has the same effect as a kill.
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

func doctorOf(t *testing.T, n *brokertest.Node, flags ...string) string {
	binary, _ := brokertest.Binary() // cannot fail: the binary is already running
	out, _ := exec.CommandContext(t.Context(), binary, append([]string{"doctor", "--data-dir", n.DataDir}, flags...)...).CombinedOutput()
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

// halfSecure stops an open cluster of three and starts two nodes with an authorizer, which lets the test's commands through.
func halfSecure(t *testing.T) operated {
	t.Parallel()
	o := operated{t, brokertest.NewCluster(t, 3)}
	o.Start(t)
	o.awaitOutput("cluster status", "voters [1 2 3]")
	for _, n := range o.Nodes {
		n.Stop(t)
	}
	for _, n := range o.Nodes[:2] {
		n.Settings["authorizer.class.name"], n.Settings["allow.everyone.if.no.acl.found"] = config.StandardAuthorizer, "true"
		n.Spawn(t)
	}
	o.Node(1).AwaitReady(t)
	o.Node(2).AwaitReady(t)
	return o
}

func (o operated) awaitUnfinished() {
	o.Helper()
	const lacks = "lacks ACLs (authorizer.class.name) and logins"
	o.awaitOutput("cluster status", "partly secured: node 3 "+lacks)
	o.is("doctor names the node", strings.Contains(doctorOf(o.T, o.Node(1)), "security of node 3: "+lacks), true)
	for _, n := range o.Nodes {
		brokertest.Eventually(o, "a warning", func() bool { return strings.Contains(n.Log(), `"node":3,"lacks":"ACLs`) })
	}
}

func (o operated) refusesOpenStart(n *brokertest.Node) {
	o.Helper()
	n.Spawn(o.T)
	o.is("exit code", n.AwaitExit(o.T), 1)
	o.is("the log says why", strings.Contains(n.Log(), "the cluster enforces ACLs (authorizer.class.name) and logins"), true)
}

func TestNodeThatMissedTheSecuringDoesNotOpenTheCluster(t *testing.T) {
	o := halfSecure(t)
	n := o.Node(3)
	o.refusesOpenStart(n)

	n.Settings[downgrade] = "true"
	n.Restart(t)
	n.Stop(t)
	delete(n.Settings, downgrade) // once is enough
	n.Restart(t)
	o.awaitUnfinished()
	o.is("the alert's metric", strings.Contains(metricsOf(t, n), "millrace_cluster_brokers_unprotected 1"), true)

	n.Stop(t)
	n.Settings = o.Node(1).Settings
	n.Restart(t)
	brokertest.Eventually(t, "the end of the warning", func() bool {
		return strings.Contains(o.Node(1).Log(), "all nodes enforce the same")
	})
}

func metricsOf(t *testing.T, n *brokertest.Node) string {
	response, err := http.Get("http://" + n.AdminAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // the caller fails on a short body
	return string(text)
}
