package secure

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestKafkaTools manages a user with ConfigCommand and AclCommand, and tries the outcome with the Java client.
func TestKafkaTools(t *testing.T) {
	t.Parallel()
	setUp(t, "../setup/setup.sh", "java")
	c := startCluster(t, 3)
	properties := tempFile(t, fmt.Appendf(nil, "security.protocol=SSL\nssl.truststore.type=PEM\nssl.keystore.type=PEM\n"+
		"ssl.truststore.location=%s\nssl.keystore.location=%s\n", c.ca.file, c.ca.keystore(t, "admin")))
	tool := func(class, args string, patterns ...string) {
		t.Helper()
		stdout, stderr, err := java("org.apache.kafka.tools."+class).run(t,
			append(strings.Fields(args), "--bootstrap-server", c.host+mutualPort, "--command-config", properties)...)
		if err != nil {
			t.Fatalf("%s %s: %v\n%s%s", class, args, err, stdout, stderr)
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(stdout) {
				t.Errorf("%s %s: no %q in:\n%s", class, args, pattern, stdout)
			}
		}
	}
	const user = " --entity-type users --entity-name alice"
	const rights = " --allow-principal User:alice --producer --consumer --topic ali --group ali --resource-pattern-type prefixed"
	alice, client := login{port: saslPort, name: "alice", mechanism: "SCRAM-SHA-512", secret: password}, java("Secure")
	c.createTopic(t, "alice")

	tool("ConfigCommand", "--alter --add-config SCRAM-SHA-512=[iterations=8192,password="+password+"]"+user)
	tool("ConfigCommand", "--alter --add-config producer_byte_rate=1000000,consumer_byte_rate=2000000"+user)
	tool("ConfigCommand", "--describe --entity-type users", "SCRAM-SHA-512=iterations=8192",
		"producer_byte_rate=1000000", "consumer_byte_rate=2000000")
	tool("AclCommand", "--add"+rights)
	tool("AclCommand", "--list --topic alice --resource-pattern-type match", "name=ali, patternType=PREFIXED",
		"User:alice.*WRITE", "User:alice.*READ")
	c.wantRecords(t, client, alice, 1)

	tool("AclCommand", "--remove --force"+rights)
	c.wantRefusal(t, client, alice, "auth_denials", topicRefused)
	tool("ConfigCommand", "--alter --delete-config SCRAM-SHA-512"+user)
	c.wantRefusal(t, client, alice, "auth_logins_failed", loginRefused)
	tool("ConfigCommand", "--alter --delete-config producer_byte_rate,consumer_byte_rate"+user)
	tool("ConfigCommand", "--describe --entity-type users", `^\s*$`)
}
