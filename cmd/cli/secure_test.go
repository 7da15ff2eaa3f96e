package cli

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"millrace/meta/config"
	"millrace/test/brokertest"
)

// secured is a directory that `millrace secure` wrote. It collects what commands print.
type secured struct {
	*testing.T
	dir, host, printed string
}

func newSecured(t *testing.T) *secured {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir(), host: ownHost(t)}
	s.want(0, "millrace serve --config", "", "secure --dir DIR --port 21092 --host "+s.host)
	return s
}

func (s *secured) serve(args ...string) *child {
	return serve(s.T, s.dir+"/data",
		append([]string{"--config", s.dir + "/broker.properties", "--listen", "SASL_SSL://" + s.host + ":21092"}, args...)...)
}

// want runs a command line in which @NAME stands for that user's client config.
func (s *secured) want(code int, pattern, in, line string) {
	s.Helper()
	line = regexp.MustCompile(`@(\w+)`).ReplaceAllString(line, "--timeout 1m --client-config DIR/$1.properties")
	got, out, errOut := run(s.T, in, strings.Fields(strings.ReplaceAll(line, "DIR", s.dir))...)
	s.printed += out + errOut
	if got != code || !regexp.MustCompile(pattern).MatchString(out+errOut) {
		s.Errorf("%s: code %d, want %d and %q:\n%s%s", line, got, code, pattern, out, errOut)
	}
}

func (s *secured) read(name string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		s.Fatal(err)
	}
	return string(text)
}

func (s *secured) write(name string, lines ...string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		s.Fatal(err)
	}
}

func TestSecureReplacesOnlyWhatItRenews(t *testing.T) {
	s := newSecured(t)
	kept, keystore := s.read("admin.properties")+s.read("ca.key"), s.dir+"/broker.pem"
	os.Chmod(keystore, 0o640)
	s.want(1, "already exists", "", "secure --dir DIR --host a")
	s.want(1, "already exists", "", "secure --dir DIR --cluster a,b,c")
	s.want(0, "broker.pem", "", "secure --dir DIR --renew --host b.invalid")
	pair, err := tls.LoadX509KeyPair(keystore, keystore)
	if err != nil || pair.Leaf.VerifyHostname(s.host) != nil || pair.Leaf.VerifyHostname("b.invalid") != nil ||
		kept != s.read("admin.properties")+s.read("ca.key") {
		t.Errorf("a renewal must add the name and change nothing else: %v", err)
	}
	for name, mode := range map[string]os.FileMode{"broker.pem": 0o640, "ca.key": 0o600, "admin.properties": 0o600,
		"broker.properties": 0o600, "ca.pem": 0o644} {
		if info, err := os.Stat(filepath.Join(s.dir, name)); err != nil || info.Mode() != mode {
			t.Errorf("%s must have mode %v: %v", name, mode, err)
		}
	}
	s.want(2, "--host NAME", "", "secure --dir DIR/new")
	s.want(2, "--port", "", "secure --dir DIR/new --host a:9092")
	s.want(2, "not a name", "", "secure --dir DIR/new --host 0.0.0.0")
	s.want(1, "authority's key", "", "secure --dir DIR/new --renew")
	s.want(1, "client name", "", "secure --dir DIR --client ../a")
	s.want(0, "node3", "", "secure --dir DIR/new --cluster a,b,c")
	s.want(1, "at the end", "", "secure --dir DIR/new --cluster d,a,b,c")
}

func TestRenewalReplacesALostKeystore(t *testing.T) {
	s := newSecured(t)
	s.want(0, "", "", "secure --dir DIR/cluster --cluster a,b,c")
	for _, c := range []struct{ dir, keystore, host string }{{"", "broker.pem", s.host}, {"cluster", "node2/broker.pem", "b"}} {
		keystore := filepath.Join(s.dir, c.dir, c.keystore)
		os.Remove(keystore)
		s.want(0, c.keystore+".*was missing", "", "secure --renew --dir DIR/"+c.dir)
		if pair, err := tls.LoadX509KeyPair(keystore, keystore); err != nil || pair.Leaf.VerifyHostname(c.host) != nil {
			t.Errorf("%s must be valid for %s: %v", keystore, c.host, err)
		}
	}
}

func TestSecureRefusesTheKeyOfAnotherAuthority(t *testing.T) {
	s := newSecured(t)
	s.want(0, "", "", "secure --dir DIR/other --host a")
	s.write("ca.key", s.read("other/ca.key"))
	s.want(1, "ca.key is not the key of", "", "secure --dir DIR --client device")
	s.want(1, "ca.key is not the key of", "", "secure --dir DIR --renew")
}

func TestUsersRulesAndQuotasByCommand(t *testing.T) {
	s := newSecured(t)
	s.want(1, "needs a broker that runs", "", "user list --data-dir DIR/data")
	s.serve()
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=second")
	s.write("untrusting.properties", s.read("admin.properties"), "ssl.truststore.certificates=")
	s.want(1, "ssl.truststore.location", "", "topic list @untrusting")
	s.want(1, "uses TLS: add --client-config", "", "topic list --broker "+s.host+":21092")

	s.want(2, "one line", "", "user create anna @admin")
	for name, hint := range map[string]string{"*": "all users", "ANONYMOUS": "without a login",
		"User:anna": "without User:", "a\x1b": "control", "a\xff": "UTF-8"} {
		s.want(2, hint, "x", "user create "+name+" @admin")
	}
	s.want(0, "created user anna", "first\n", "user create anna @admin")
	s.want(1, "already exists", "x", "user create anna @admin")
	s.want(1, "check the credentials", "", "topic list @anna")
	s.want(0, "changed", "second\r\n", "user passwd anna --data-dir DIR/data")
	s.want(0, `anna +SCRAM-SHA-256,SCRAM-SHA-512`, "", "user list @admin")
	s.want(1, "CLUSTER_AUTHORIZATION_FAILED", "", "user list @anna")

	s.want(0, "orders", "", "topic create orders @admin")
	s.want(1, "acl allow", "a\n", "produce orders @anna")
	s.want(2, "a rule needs", "", "acl allow --user anna --topic orders @admin")
	s.want(0, `User:anna +ALLOW +WRITE +TOPIC +ord\*`, "",
		"acl allow --user anna --producer --consumer --topic ord* --group g --mqtt d/%u/# @admin")
	s.want(0, "", "hello\n", "produce orders @anna")
	s.want(0, "hello", "", "consume orders @anna")
	s.want(0, "(?s)PARTITION.*need the DESCRIBE_CONFIGS permission", "", "topic describe orders @anna")
	s.want(2, "would match no topic", "", "acl deny --user anna --consumer --topic ord*rs @admin")
	s.want(2, "goes in --publish", "", "acl deny --user anna --operation write --topic d/# @admin")
	s.want(2, "names consist of", "", "acl deny --user anna --operation write --topic bücher* @admin")
	s.want(0, "DENY", "", "acl deny --user * --operation read --topic orders --data-dir DIR/data")
	s.want(1, "AUTHORIZATION_FAILED", "", "consume orders @anna")
	s.want(0, `(?s)"DENY".*"PREFIXED"`, "", "acl list --topic orders --json @admin")
	s.want(2, "empty", "", "acl delete --user anna --topic= @admin")
	s.want(1, "no rule matches", "", "acl delete --topic orders @admin")
	s.want(0, "DENY", "", "acl delete --topic orders --deny @admin")
	s.want(0, `WRITE +TOPIC +mqtt:up/%u`, "", "acl allow --user anna --publish up/%u --subscribe down/%u @admin")
	s.want(0, `READ +TOPIC +mqtt:down/%u`, "", "acl delete --subscribe down/%u @admin")
	s.want(0, "mqtt:d/%u/#", "", "acl delete --user anna @admin")
	s.want(0, `^\[\]`, "", "acl list --json @admin")

	s.want(0, "set", "", "quota set --user anna --client-id * producer_byte_rate=10MB @admin")
	s.want(1, "INVALID_REQUEST", "", "quota set --user anna speed=1 @admin")
	s.want(0, `user=anna,client-id=\* +producer_byte_rate +10000000`, "", "quota list --user anna --data-dir DIR/data")
	s.want(1, "no such quota", "", "quota delete --user anna @admin")
	s.want(0, "deleted", "", "quota delete --user anna --client-id * @admin")

	s.want(1, "this command's login", "", "user delete admin @admin")
	s.want(0, "deleted", "", "user delete anna @admin")
	s.want(1, "no such user", "", "user delete anna @admin")
	s.want(1, "check the credentials", "", "topic list @anna")
}

func TestNoSecretShowsAnywhere(t *testing.T) {
	const token = "canary-of-the-admin-token"
	s := newSecured(t)
	for _, d := range config.BrokerDefinitions() {
		if d.Sensitive || d.Type == config.Password { // accepted or refused
			_, out, errOut := run(t, "", "serve", "--print-config", "--set", d.Name+"=canary-of-"+d.Name)
			s.printed += out + errOut
		}
	}
	c := s.serve("--set", "millrace.log.level=debug", "--set", "millrace.admin.token="+token, "--set", "ssl.keystore.location=",
		"--set", "ssl.keystore.key.file="+s.dir+"/broker.pem", "--set", "listener.name.sasl_ssl.ssl.key.password=canary-of-the-key")
	s.want(0, "hidden", "", "serve --print-config --config DIR/broker.properties")
	s.want(0, "", "canary-of-anna", "user create anna @admin")
	for password, code := range map[string]int{"canary-of-anna": 0, "canary-that-is-wrong": 1} {
		s.write("anna.properties", s.read("client.properties"), "sasl.mechanism=PLAIN", "sasl.username=anna", "sasl.password="+password)
		s.want(code, "", "", "topic list @anna")
	}
	s.want(0, "", "", "config set broker 1 ssl.keystore.password=canary-dynamic @admin")
	s.want(1, "", "", "config set broker 1 ssl.keystore.key=canary-refused @admin")
	s.want(0, "ssl.keystore.password", "", "config describe broker 1 --all --json @admin")
	password := regexp.MustCompile(`password="(\w+)"`).FindStringSubmatch(s.read("admin.properties"))[1]
	admin := regexp.MustCompile(`"admin":"([^"]+)"`).FindStringSubmatch(c.text())[1]
	for _, path := range []string{"/metrics", "/readyz", "/api/overview", "/api/cluster", "/api/clients",
		"/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2", "/debug/pprof/heap?debug=1"} {
		s.get("http://"+admin+path, "Bearer "+token, "Basic "+base64.StdEncoding.EncodeToString([]byte("admin:"+password)))
	}
	brokertest.Eventually(t, "the warning", func() bool { return strings.Contains(c.text(), "set millrace.admin.token.file") })
	c.end(syscall.SIGABRT) // prints all stacks, as a panic does
	verifiers := strings.TrimSpace(s.read("broker.properties"))
	for _, secret := range []string{"canary-", password, strings.Split(s.read("broker.pem"), "\n")[2], verifiers[len(verifiers)-30:]} {
		for line := range strings.Lines(s.printed + c.text()) {
			if strings.Contains(line, secret) {
				t.Errorf("%s shows in %.300s", secret, line)
			}
		}
	}
}

// get collects a page with the first authorization that opens it.
func (s *secured) get(url string, authorizations ...string) {
	for _, authorization := range authorizations {
		req, _ := http.NewRequest(http.MethodGet, url, nil)
		req.Header.Set("Authorization", authorization)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			s.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		s.printed += string(body)
		if resp.StatusCode == http.StatusOK {
			return
		}
	}
	s.Errorf("%s cannot be read", url)
}

func TestSecureKnowsTheNodesThatWereAdded(t *testing.T) {
	s := newSecured(t)
	const secure = "secure --dir DIR/new --cluster "
	s.want(0, "node3", "", secure+"a,b,c")
	s.want(0, "node4", "", secure+"a,b,c,d")
	for _, list := range []string{"a,b,c", "a,b,c,e", "a,b,c,e,f", "e,a,b,c,d"} {
		s.want(1, "for the cluster a:9093,b:9093,c:9093,d:9093: add", "", secure+list)
	}
	s.want(0, "node10", "", secure+"a,b,c,d,e,f,g,h,i,j")
	s.want(0, "node11", "", secure+"a,b,c,d,e,f,g,h,i,j,k")
	s.want(1, "j:9093,k:9093: add", "", secure+"a,b,c,d,e,f,g,h,i,j,l")
	os.RemoveAll(s.dir + "/new/node1")
	s.want(0, "node12", "", secure+"a,b,c,d,e,f,g,h,i,j,k,l")
	if s.read("new/node12/cluster.secret") != s.read("new/node2/cluster.secret") {
		t.Error("the new node has another secret")
	}
}

func TestStatusCausesNoDenialForAMonitor(t *testing.T) {
	s := newSecured(t)
	c := s.serve()
	s.want(0, "", "secret\n", "user create monitor @admin")
	s.write("monitor.properties", s.read("client.properties"), "sasl.username=monitor", "sasl.password=secret")
	s.want(0, "", "", "acl allow --user monitor --cluster --operation describe @admin")
	s.want(0, "", "", "cluster status --check @monitor")

	// A denial that the log must have shows that it is complete up to here.
	s.want(1, "", "", "topic create forbidden @monitor")
	c.logged("denied", "CREATE")
	if strings.Contains(c.text(), "DESCRIBE_CONFIGS") {
		t.Errorf("cluster status was denied something:\n%s", c.text())
	}
}

func TestSecureGivesAnAddedNodeTheMinISROfTheOthers(t *testing.T) {
	const setting = "\nmin.insync.replicas=3\n"
	s := newSecured(t)
	s.want(0, "", "", "secure --dir DIR/three --cluster a,b,c")
	first := s.read("three/node1/broker.properties")
	if strings.Contains(first, "min.insync.replicas") {
		t.Errorf("a new cluster overrides the default:\n%s", first)
	}

	if err := os.WriteFile(filepath.Join(s.dir, "three/node1/broker.properties"), []byte(first+setting), 0o600); err != nil {
		t.Fatal(err)
	}
	s.want(0, "", "", "secure --dir DIR/three --cluster a,b,c,d")
	if added := s.read("three/node4/broker.properties"); !strings.Contains(added, setting) {
		t.Errorf("the added node lacks the setting:\n%s", added)
	}
}
