package access

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	"millrace/test/brokertest"
)

func TestAuditLogHasLoginsRefusalsAndChangesButNoSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	f := start(t, "millrace.audit.log="+path, "millrace.log.level=debug")
	topic, c := f.topic("t"), f.as("alice")
	f.only("delete topic t")
	logIn(f.dial(), "bob", password+"x")
	logIn(f.dial(), password, "bob")
	for range 3 {
		c.Fetch(topic, 0, 0)
	}
	minimal(f.root, 37, 3, topic) // only validates
	c.Request(brokertest.DeleteTopicsRequest("t"), 6)
	f.broker.Stop(t)
	text, _ := os.ReadFile(path)
	for _, line := range []string{`"login".*User:alice.*127.0.0.1.*PLAIN`,
		`"login failed".*User:bob`, `"denied".*User:alice.*READ.*"t","repeats":2`,
		`"changed".*Local:\d+.*CreateTopics.*"t"`, `allow User:alice from \* to DELETE literal topic t`,
		`"changed".*User:alice.*DeleteTopics.*"t"`} {
		if !regexp.MustCompile(line).Match(text) {
			t.Errorf("no line matches %s:\n%s", line, text)
		}
	}
	for _, absent := range []string{password, bootstrap()[len(bootstrap())-30:], "CreatePartitions"} {
		f.equal(strings.Contains(string(text)+f.broker.Log(), absent), false)
	}
}

func TestBrokerWithoutSecurityIsUnchanged(t *testing.T) {
	t.Parallel()
	f := &fixture{T: t, broker: brokertest.Start(t, nil)}
	f.root = f.dial()
	topic := f.topic("t")
	f.codes(minimal(f.root, 29, 3, topic), 0)
	f.codes(minimal(f.root, 30, 3, topic), 54)
	f.codes(f.root.Request(brokertest.SetPasswordRequest("ahead", "p", scram.SHA256), 0), 0)
	_, err := os.Stat(filepath.Join(f.broker.DataDir, config.AdminSocketName))
	f.equal(os.IsNotExist(err), true)
	f.equal(regexp.MustCompile(`component\W+audit`).MatchString(f.broker.Log()), false)
}

func TestUnsafeSettingsRefuseTheStart(t *testing.T) {
	f := func(want string, list ...string) {
		t.Helper()
		settings := config.Settings{}
		for key, value := range settingsOf(append(list, useSASL)...) {
			settings[key] = config.Setting{Value: value}
		}
		if _, err := config.ParseBroker(settings); err == nil ||
			!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), password) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, missing := range []string{"jwks.endpoint.url", "expected.issuer", "expected.audience"} {
		f(missing, "sasl.enabled.mechanisms=OAUTHBEARER")
	}
	f("loopback", "sasl.oauthbearer.jwks.endpoint.url=http://example.invalid/keys")
	f("GSSAPI", "sasl.enabled.mechanisms=GSSAPI")
	f("no mechanism", "sasl.enabled.mechanisms=")
	f("semicolons", "super.users=User:a,User:b")
	f("millrace secure", "millrace.bootstrap.users=admin:"+password)
	f("a name and a password", `listener.name.plaintext.plain.sasl.jaas.config=M required user_="`+password+`";`)
}

// MILLRACE_TEST_STORM_SECONDS sets the duration.
func TestStormOfWrongPasswordsIsBounded(t *testing.T) {
	brokertest.Long(t)
	f := start(t)
	topic, began := f.topic("t"), time.Now()
	f.as("admin")
	usage := func() string {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", f.broker.Pid))
		fields := strings.Fields(string(stat))
		return fmt.Sprintf("CPU %s+%s ticks, %s resident pages", fields[13], fields[14], fields[23])
	}
	before := usage()
	var storm sync.WaitGroup
	attempts := 1000 * brokertest.Number(t, "MILLRACE_TEST_STORM_SECONDS", 1)
	var checked atomic.Int64
	for i := range attempts {
		c := f.dial()
		handshake(c, "PLAIN")
		c.Send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: fmt.Append(nil, "\x00bob\x00guess", i)}, 1)
		storm.Go(func() {
			if _, err := c.ReadFrame(brokertest.Patience); err == nil {
				checked.Add(1)
			}
			c.NetConn.Close()
		})
		if i%100 == 99 { // a well-behaved client at the same address
			f.codes(f.as("admin").Produce(topic, 0, batch(1)), 0)
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Millisecond)))
		}
	}
	after := usage()
	f.broker.Stop(t)
	storm.Wait()
	t.Logf("%d of %d passwords checked in %v; before: %s; after: %s", checked.Load(), attempts, time.Since(began), before, after)
	f.equal(float64(checked.Load()) <= 10*time.Since(began).Seconds()+12+float64(runtime.NumCPU()), true)
	f.equal(strings.Count(f.broker.Log(), "login failed") < 20, true)
}

func TestUnfinishedFramesOfStrangersBlockNobody(t *testing.T) {
	f := start(t, "queued.max.request.bytes=67108864", "socket.request.max.bytes=1048576", "millrace.produce.decoded.bytes.max=1048576")
	topic, frame := f.topic("t"), brokertest.Sized(make([]byte, 512<<10))
	for range 160 {
		c := f.dial()
		c.Alive()
		c.TrySendFrame(frame[:len(frame)-1])
	}
	f.codes(f.as("admin").Produce(topic, 0, batch(100_000)), 0)
	f.equal(strings.Contains(f.broker.Log(), "no SASL login within"), false)
}

func TestNoRequestSilencesTheAuditLog(t *testing.T) {
	f := start(t)
	f.only("alter_configs cluster")
	alice := f.as("alice")
	set := func(kind kmsg.ConfigResourceType, broker, name, value string, code int16) {
		t.Helper()
		f.codes(alice.Request(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kind,
			ResourceName: broker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}}}}, 1), code)
		after := fmt.Sprintf("after-%x", name+value+broker)
		f.topic(after)
		brokertest.Eventually(t, "the audit line after "+name+"="+value, func() bool {
			return regexp.MustCompile(`"changed".*` + after).MatchString(f.broker.Log())
		})
	}
	set(kmsg.ConfigResourceTypeBrokerLogger, "1", "audit", "ERROR", 40)
	set(kmsg.ConfigResourceTypeBrokerLogger, "1", "root", "FATAL", 0)
	set(kmsg.ConfigResourceTypeBroker, "1", "millrace.log.level", "info,audit=error", 40)
	set(kmsg.ConfigResourceTypeBroker, "", "millrace.log.level", "error", 0)
	set(kmsg.ConfigResourceTypeBroker, "1", "millrace.log.level", "warn", 0)
	for _, line := range []string{`"denied".*User:alice.*logger audit`, `"changed".*User:alice.*logger root=FATAL`} {
		f.equal(regexp.MustCompile(line).MatchString(f.broker.Log()), true)
	}
}

func TestUsersOfJAASSettingsLogInByPlain(t *testing.T) {
	f := start(t, `sasl.jaas.config=M required user_anna="configured" user_bob="replaced";`)
	for login, want := range map[[2]string]int16{{"anna", "configured"}: 0, {"anna", "configure"}: 58, {"anna", "replaced"}: 58,
		{"bob", "replaced"}: 0, {"bob", password}: 58, {"alice", password}: 0} {
		if got := logIn(f.dial(), login[0], login[1]).ErrorCode; got != want {
			t.Errorf("%q: error %d, want %d", login, got, want)
		}
	}
	c := f.dial()
	logIn(c, "anna", "configured")
	f.equal(c.Request(createTopics("t"), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, int16(29))
	f.equal(strings.Contains(f.broker.Log(), "replaced"), false)
}
