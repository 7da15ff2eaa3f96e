package secure

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/test/clients/e2e"
)

const (
	password   = "correct-horse"
	saslRounds = 50 // more than two lifetimes of a login

	loginRefused = `(?i).*(authentication.?(failed|error)|invalid_token).*`
	topicRefused = `(?i).*(authorization.?failed|not authorized).*`
)

// program is a command with its first arguments.
type program []string

func java(class string) program {
	dir := filepath.Join(e2e.Cache(), "java")
	return program{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir + "/classes:" + dir + "/lib/*", class}
}

func (p program) run(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, p[0], slices.Concat(p[1:], args)...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(e2e.Cache(), "node", "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1")
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	if ctx.Err() != nil {
		t.Fatalf("timed out after %d lines:\n%s", strings.Count(out.String(), "\n"), &errs)
	}
	return out.String(), errs.String(), err
}

func setUp(t *testing.T, command ...string) {
	if os.Getenv("MILLRACE") == "" {
		t.Skip("MILLRACE does not name the broker's binary")
	}
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// login is how a client connects; see the package comment.
type login struct{ port, name, keystore, mechanism, secret string }

func (c *cluster) args(l login, rounds int) []string {
	return []string{c.host + l.port, l.name, fmt.Sprint(rounds), c.ca.file, l.keystore, l.mechanism, l.secret}
}

func TestMatrix(t *testing.T) {
	t.Parallel()
	goClient, python := filepath.Join(t.TempDir(), "goclient"), filepath.Join(e2e.Cache(), "venv", "bin", "python")
	setUp(t, "../setup/setup.sh", "python", "node", "java")
	setUp(t, "go", "build", "-o", goClient, "./goclient")
	clients := map[string]program{
		"java": java("Secure"), "librdkafka": {python, "clients/confluent.py"}, "franz-go": {goClient, "franz-go"},
		"kafka-python": {python, "clients/kafka_python.py"}, "kafkajs": {"node", "clients/kafkajs.js"}, "sarama": {goClient, "sarama"},
	}
	for _, size := range []int{1, 3} {
		for name, client := range clients {
			t.Run(fmt.Sprintf("nodes=%d/%s", size, name), func(t *testing.T) {
				t.Parallel()
				testClient(t, startCluster(t, size), client) // a cluster of its own, so that the metrics count only this client
			})
		}
	}
}

func testClient(t *testing.T, c *cluster, client program) {
	t.Run("TLS", func(t *testing.T) {
		c.createTopic(t, "open")
		c.allow(t, "ANONYMOUS", "open")
		c.wantRecords(t, client, login{port: tlsPort, name: "open"}, 3)
	})
	t.Run("mutual TLS", func(t *testing.T) {
		c.createTopic(t, "alice")
		c.allow(t, "alice", "alice")
		c.wantRecords(t, client, login{port: mutualPort, name: "alice", keystore: c.ca.keystore(t, "alice")}, 3)
		c.wantRefusal(t, client, login{port: mutualPort, name: "alice", keystore: c.ca.keystore(t, "bob")}, "auth_denials", topicRefused)
	})
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"} {
		t.Run(mechanism, func(t *testing.T) { testMechanism(t, c, client, mechanism) })
	}
}

func testMechanism(t *testing.T, c *cluster, client program, mechanism string) {
	l := login{port: saslPort, name: strings.ToLower(mechanism), mechanism: mechanism, secret: password}
	wrong := "wrong-horse"
	switch mechanism {
	case "OAUTHBEARER":
		l.secret, wrong = c.issuer.token(t, l.name), newIssuer(t).token(t, l.name)
	case "SCRAM-SHA-512":
		c.createUser(t, l.name, kadm.ScramSha512)
	default:
		c.createUser(t, l.name, kadm.ScramSha256)
	}
	c.createTopic(t, l.name)
	c.allow(t, l.name, l.name)

	// A client that only reconnected would pass too, but could not log in more often than it connects.
	logins, connections := c.count(t, "auth_logins"), c.count(t, "net_connections")
	c.wantRecords(t, client, l, saslRounds)
	logins, connections = c.count(t, "auth_logins")-logins, c.count(t, "net_connections")-connections
	t.Logf("%d logins on %d connections", logins, connections)
	if logins <= connections {
		t.Error("no connection was re-authenticated")
	}

	l.secret = wrong
	message := loginRefused
	if client[0] == "node" && mechanism == "OAUTHBEARER" {
		message = "Closed connection" // kafkajs mistakes the error challenge of RFC 7628 for success
	}
	c.wantRefusal(t, client, l, "auth_logins_failed", message)
}

// wantRecords requires that the client reads each of its records once and in order, and commits them.
func (c *cluster) wantRecords(t *testing.T, client program, l login, rounds int) {
	t.Helper()
	var want strings.Builder
	for i := range 10 * rounds {
		fmt.Fprintln(&want, i)
	}
	stdout, stderr, err := client.run(t, c.args(l, rounds)...)
	if err != nil || stdout != want.String() {
		t.Fatalf("want %d records, got %v, error %v:\n%s", 10*rounds, strings.Fields(stdout), err, stderr)
	}
	offsets, err := c.admin.FetchOffsets(t.Context(), l.name)
	check(t, err)
	if committed, _ := offsets.Lookup(l.name, 0); committed.At != int64(10*rounds) {
		t.Errorf("committed offset %d, want %d", committed.At, 10*rounds)
	}
}

// wantRefusal requires that the client fails with a message that names the cause, and that the broker counts it.
func (c *cluster) wantRefusal(t *testing.T, client program, l login, counter, pattern string) {
	t.Helper()
	before := c.count(t, counter)
	stdout, stderr, err := client.run(t, c.args(l, 1)...)
	message := regexp.MustCompile(pattern).FindString(stderr)
	if err == nil || stdout != "" || message == "" {
		t.Fatalf("want a refusal, got records %q, error %v:\n%s", stdout, err, stderr)
	}
	if c.count(t, counter) == before {
		t.Errorf("%s has not risen", counter)
	}
	t.Log("refused:", message)
}
