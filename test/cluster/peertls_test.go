package cluster

import (
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"testing"

	"millrace/access/certs/certstest"
	"millrace/access/scram"
	"millrace/netio/peer"
	"millrace/test/brokertest"
)

// takesPlainLinks reads the oldest protocol version from a node's greeting.
func takesPlainLinks(t *testing.T, n *brokertest.Node) bool {
	c, greeting := brokertest.Dial(t, n.PeerAddr).NetConn, make([]byte, 9)
	defer c.Close()
	if _, err := io.ReadFull(c, greeting); err != nil {
		t.Fatal(err)
	}
	return greeting[8] == 1
}

func clusterWithSecret(t *testing.T, binary string) operated {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	o := operated{t, brokertest.NewCluster(t, 3, "millrace.cluster.secret.file="+secret)}
	o.is("secret", peer.WriteSecret(secret), nil)
	for _, n := range o.Nodes {
		n.Binary = binary
	}
	o.Start(t)
	return o
}

func TestNewClusterReplicatesOnlyOverTLS(t *testing.T) {
	o := clusterWithSecret(t, "")
	topic := o.NewTopic(t, map[string]string{"min.insync.replicas": "3"}, []int32{1, 2, 3})
	o.fill(topic, 5, 500_000)
	for _, n := range o.Nodes {
		o.is("takes plain links", takesPlainLinks(t, n), false)
	}
}

func TestN62RollingUpgradeFromPlainLinks(t *testing.T) {
	older := os.Getenv("MILLRACE_TEST_PREVIOUS")
	if older == "" {
		t.Skip("MILLRACE_TEST_PREVIOUS must name a program of feature level 2")
	}
	o := clusterWithSecret(t, older)
	o.cli(0, "topic create orders -p 6 -r 3 -c min.insync.replicas=2")
	verify := o.load("orders")
	roll := func(binary string, nodes ...*brokertest.Node) {
		for _, n := range nodes {
			n.Stop(t)
			n.Binary = binary
			n.Restart(t)
			o.awaitOutput("cluster status --json", `"healthy": true`)
		}
	}
	roll("", o.Nodes...)
	roll(older, o.Node(2))
	roll("", o.Node(2))
	o.is("takes plain links", takesPlainLinks(t, o.Node(1)), true)
	o.cli(0, "cluster upgrade", "raised the feature level")
	for _, n := range o.Nodes {
		brokertest.Eventually(t, "plain links are refused", func() bool { return !takesPlainLinks(t, n) })
	}

	// The cluster then gets a secured listener beside the open one, as docs/reference/security.md describes.
	ca := certstest.New(t)
	for _, n := range o.Nodes {
		host, _, _ := net.SplitHostPort(n.Addr)
		maps.Copy(n.Settings, map[string]string{"listeners": "PLAINTEXT://" + n.Addr + ",SASL_SSL://" + host + ":21094",
			"ssl.keystore.location": ca.Keystore(ca.Server()), "super.users": "User:admin;User:ANONYMOUS",
			"millrace.bootstrap.users": scram.FormatUser("admin", scram.New(scram.SHA512, "password")),
			"authorizer.class.name":    "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
	}
	roll("", o.Nodes...)
	o.cli(0, "user list", "admin")
	verify()
}
