package secure

import (
	"fmt"
	"net"
	"strings"

	"millrace/access/scram"
	"millrace/meta/config"
)

const adminUser = "admin"

func bootstrapUsers(password string) string {
	return scram.FormatUser(adminUser, scram.New(scram.SHA256, password)) + "," +
		scram.FormatUser(adminUser, scram.New(scram.SHA512, password))
}

// bound returns the listen address for an advertised address. Except for loopback it binds all interfaces, because a public
// name may not resolve to a local address.
func bound(address string) string {
	if host, port, _ := net.SplitHostPort(address); !config.IsLoopback(host) {
		return ":" + port
	}
	return address
}

// shared holds the settings that a node which is added takes over from the first.
type shared struct {
	users  string
	minISR string // Empty if the cluster has the built-in default.
}

func brokerProperties(n Node, all []Node, s shared, authority []byte) []byte {
	text := fmt.Appendf(nil, `listeners=SASL_SSL://%s
advertised.listeners=SASL_SSL://%s
millrace.admin.listen=https://%s
ssl.keystore.type=PEM
ssl.keystore.location=%s
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:%s
# SCRAM verifiers of the initial password. They apply only while no user exists.
millrace.bootstrap.users=%s
`, bound(n.address()), n.address(), bound(n.AdminAddress()), brokerKeystore, adminUser, s.users)
	if n.Peer != "" {
		var peers []string
		for _, other := range all {
			peers = append(peers, other.Peer)
		}
		text = fmt.Appendf(text, "\ncontroller.quorum.bootstrap.servers=%s\nmillrace.cluster.listen=%s\nmillrace.cluster.secret.file=%s\n",
			strings.Join(peers, ","), bound(n.Peer), clusterSecret)
	}
	if s.minISR != "" {
		text = fmt.Appendf(text, "# With acks=all, a record is acknowledged only once this many replicas have it.\n%s=%s\n",
			config.MinInsyncReplicas, s.minISR)
	}
	if n.Neighbours > 0 {
		text = fmt.Appendf(text, "log.dirs=millrace-data-%d\n", n.Neighbours+1)
	}
	if mqtts, wss := n.MQTTAddresses(); n.MQTT {
		text = fmt.Appendf(text, `
millrace.mqtt.listeners=mqtts://%s,wss://%s
# A certificate from "millrace secure --client NAME" logs in as the user NAME.
listener.name.mqtts.ssl.client.auth=requested
listener.name.mqtts.ssl.principal.mapping.rules=RULE:^CN=([^,]*)$/$1/
listener.name.mqtts.ssl.truststore.type=PEM
listener.name.mqtts.ssl.truststore.certificates=%s
`, bound(mqtts), bound(wss), inline(authority))
	}
	return text
}

// inline returns PEM text as the value of a property.
func inline(pem []byte) string {
	return strings.ReplaceAll(strings.TrimSpace(string(pem)), "\n", " \\\n  ")
}

// clientProperties returns client settings with the CA certificate inline, so that the file works wherever it is copied.
func clientProperties(nodes []Node, authority []byte) []byte {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.address())
	}
	return fmt.Appendf(nil, `bootstrap.servers=%s
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.certificates=%s
sasl.mechanism=SCRAM-SHA-512
`, strings.Join(addresses, ","), inline(authority))
}

func adminProperties(nodes []Node, authority []byte, password string) []byte {
	return fmt.Appendf(clientProperties(nodes, authority),
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n", adminUser, password)
}
