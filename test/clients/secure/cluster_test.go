package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/clients/broker"
)

const (
	tlsPort    = ":19092"
	mutualPort = ":19093"
	saslPort   = ":19094"
	peerPort   = ":19095"

	adminToken = "token-for-the-metrics"
)

// cluster is one broker or several that allow nothing without an ACL, except to the certificate of admin.
type cluster struct {
	host   string // of the first node
	nodes  []*broker.Process
	ca     authority
	issuer issuer
	admin  *kadm.Client
}

func startCluster(t *testing.T, size int) *cluster {
	c := &cluster{ca: newAuthority(t), issuer: newIssuer(t)}
	network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)) // clusters run side by side on the same ports
	c.host = network + "1"
	var peers []string
	for i := range size {
		peers = append(peers, fmt.Sprint(network, i+1, peerPort))
	}
	for i, peer := range peers {
		host := strings.TrimSuffix(peer, peerPort)
		settings := append(c.settings(t, host), fmt.Sprint("node.id=", i+1))
		if size > 1 {
			settings = append(settings, "millrace.cluster.listen="+peer, "controller.quorum.bootstrap.servers="+strings.Join(peers, ","))
		}
		node, err := broker.New(os.Getenv("MILLRACE"), t.TempDir(), host+tlsPort, settings...)
		check(t, err)
		c.nodes = append(c.nodes, node)
	}
	errs := make([]error, size)
	var starting sync.WaitGroup
	for i, node := range c.nodes {
		starting.Go(func() { // no node is ready without a quorum
			errs[i] = node.Start()
			if errs[i] == nil {
				t.Cleanup(func() { stop(t, node) })
			}
		})
	}
	starting.Wait()
	check(t, errors.Join(errs...))

	keystore := c.ca.keystore(t, "admin")
	pair, err := tls.LoadX509KeyPair(keystore, keystore)
	check(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AddCert(c.ca.cert)
	c.admin, err = kadm.NewOptClient(kgo.SeedBrokers(c.host+mutualPort), kgo.DialTLSConfig(config))
	check(t, err)
	t.Cleanup(c.admin.Close)
	return c
}

func (c *cluster) settings(t *testing.T, host string) []string {
	return []string{
		"listeners=SSL://" + host + tlsPort + ",MUTUAL://" + host + mutualPort + ",SASL_SSL://" + host + saslPort,
		"listener.security.protocol.map=SSL:SSL,MUTUAL:SSL,SASL_SSL:SASL_SSL",
		"ssl.keystore.location=" + c.ca.keystore(t, "broker", net.ParseIP(host)),
		"ssl.truststore.location=" + c.ca.file,
		"listener.name.mutual.ssl.client.auth=required",
		"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file:" + tempFile(t, c.issuer.keySet()),
		"sasl.oauthbearer.expected.issuer=issuer",
		"sasl.oauthbearer.expected.audience=millrace",
		"connections.max.reauth.ms=4000",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"millrace.admin.token=" + adminToken,
		"super.users=User:admin",
		"group.initial.rebalance.delay.ms=0",
	}
}

func stop(t *testing.T, node *broker.Process) {
	if err := node.Stop(); err != nil {
		t.Error(err)
	}
	if t.Failed() {
		log, _ := os.ReadFile(node.LogFile())
		t.Logf("log of %s:\n%s", node.Addr, log)
	}
}

// count sums a counter over the nodes.
func (c *cluster) count(t *testing.T, name string) (sum int) {
	for _, node := range c.nodes {
		value, err := node.Metric("millrace_"+name+"_total", adminToken)
		check(t, err)
		sum += int(value)
	}
	return sum
}

func (c *cluster) createTopic(t *testing.T, name string) {
	_, err := c.admin.CreateTopic(t.Context(), 1, int16(len(c.nodes)), nil, name)
	check(t, err)
}

func (c *cluster) createUser(t *testing.T, name string, mechanism kadm.ScramMechanism) {
	altered, err := c.admin.AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: name, Password: password, Mechanism: mechanism, Iterations: 4096}})
	check(t, errors.Join(err, altered.Error()))
}

// allow lets a user read and write the topic and the group of the given name.
func (c *cluster) allow(t *testing.T, user, name string) {
	created, err := c.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+user).Topics(name).Groups(name).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite))
	check(t, err)
	for _, result := range created {
		check(t, result.Err)
	}
}
