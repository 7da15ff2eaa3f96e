package mirror

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/access/certs/certstest"
	bt "millrace/test/brokertest"
)

func (s *side) setPassword(user, password string) {
	altered, err := s.admin.AlterUserSCRAMs(s.ctx(), nil, []kadm.UpsertSCRAM{{
		User:       user,
		Mechanism:  kadm.ScramSha512,
		Iterations: 4096,
		Password:   password,
	}})
	must(s.t, err, altered.Error())
}

// guardedPair has ACLs on both sides, so the commands have to log in.
func guardedPair(t *testing.T) *pair {
	p, file := newPair(newSource(t, 1), 1, sourceSettings()...), filepath.Join(t.TempDir(), "operator.properties")
	p.dst.setPassword("operator", "operator's password")
	must(t, os.WriteFile(file,
		[]byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.username=operator\nsasl.password=operator's password\n"),
		0o600))
	p.flags = []string{"--client-config", file}
	return p
}

// securedSource has a listener with SCRAM and mutual TLS beside its plaintext one.
func securedSource(t *testing.T, ca *certstest.CA) (src *side, secured string) {
	addrs, err := bt.FreeAddrs(3)
	must(t, err)
	listeners := "listeners=PLAINTEXT://" + addrs[0] + ",SASL_SSL://" + addrs[1]
	settings := append(sourceSettings(), "sasl.enabled.mechanisms=SCRAM-SHA-512", "listener.name.sasl_ssl.ssl.client.auth=required",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+ca.Keystore(ca.Server()),
		"ssl.truststore.type=PEM", "ssl.truststore.location="+ca.File)
	src = (&side{t: t, addrs: addrs[:1]})
	if kafka == nil {
		src.brokers = []*bt.Broker{bt.Start(t, pairs(append(settings, listeners)...))}
		return src.connect(), addrs[1]
	}
	listeners += ",CONTROLLER://" + addrs[2]
	src.processes, err = startKafka(t.Context(), t.TempDir(), 1,
		append(settings, listeners, "advertised."+listeners, "controller.quorum.bootstrap.servers="+addrs[2],
			"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL",
			"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;")...)
	must(t, err)
	t.Cleanup(src.killAll)
	src.revive()
	return src, addrs[1]
}

func TestX24TLSAndSASL(t *testing.T) {
	parallel(t)
	ca := certstest.New(t)
	src, secured := securedSource(t, ca)
	p, file := newPair(src, 1), filepath.Join(t.TempDir(), "source.properties")
	write := func(password string) {
		must(t, os.WriteFile(file+".new",
			fmt.Appendf(nil, "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=mirror\nsasl.password=%s\n"+
				"ssl.truststore.type=PEM\nssl.truststore.location=%s\nssl.keystore.type=PEM\nssl.keystore.location=%s\n",
				password, ca.File, ca.Keystore(ca.Client("mirror"))), 0o600),
			os.Rename(file+".new", file))
	}
	name, hidden := p.topic("t", 1), p.topic("describable", 1)
	_, err := src.admin.CreateACLs(src.ctx(), src.acl("User:mirror", hidden).Operations(kadm.OpDescribe))
	must(t, err)
	src.produce(name, 0, "a")
	src.setPassword("mirror", "secret-one")

	p.want(1, "cannot use the source", "start", secured)
	p.want(1, "cannot use the source's client config: .*source.properties", "start", secured, "--source-config", file)
	write("secret-wrong")
	said := p.want(1, "SASL_AUTHENTICATION_FAILED", "start", secured, "--source-config", file)
	text, err := os.ReadFile(file)
	must(t, err, os.WriteFile(file, bytes.Replace(text, []byte("SCRAM-SHA-512"), []byte("SCRAM-SHA-256"), 1), 0o600))
	said += p.want(1, "UNSUPPORTED_SASL_MECHANISM.*one that it offers: SCRAM-SHA-512", "start", secured, "--source-config", file)
	write("secret-one")
	p.eventually(1, "does not grant READ on these topics: "+hidden, "start", secured, "--source-config", file)
	p.want(0, "there is no mirror", "status")
	p.want(0, "mirroring 1 topic", "start", secured, "--source-config", file, "--exclude", hidden)
	p.same(name)

	src.setPassword("mirror", "secret-two")
	src.kill(0)
	src.revive()
	p.eventually(1, "FAULT: .*SASL_AUTHENTICATION_FAILED", "status", "--check")
	said += p.want(0, "", "status", "--json")
	write("secret-two")
	src.produce(name, 0, "b")
	p.same(name)
	p.eventually(0, "has 1 ACLs, which are not copied.*add these users.*: mirror.*verified: 2 records",
		"status", "--check", "--verify", "--source-config", file)
	p.want(1, "give --source-config", "status", "--verify")

	p.dst.brokers[0].Stop(t)
	bt.Want(t, "a secret in output or log", strings.Contains(said+p.dst.brokers[0].Log(), "secret-"), false)
	must(t, filepath.WalkDir(p.dst.brokers[0].DataDir, func(path string, entry fs.DirEntry, err error) error {
		if content, _ := os.ReadFile(path); err == nil && entry.Type().IsRegular() && bytes.Contains(content, []byte("secret-")) {
			t.Errorf("%s holds a secret", path)
		}
		return err
	}))
}

func TestX45TopicsThatTheSourceHidesAreNotLeftOutSilently(t *testing.T) {
	parallel(t)
	ca := certstest.New(t)
	src, secured := securedSource(t, ca)
	p, file := newPair(src, 1), filepath.Join(t.TempDir(), "source.properties")
	src.setPassword("mirror", "secret")
	must(t, os.WriteFile(file,
		fmt.Appendf(nil, "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=mirror\nsasl.password=secret\n"+
			"ssl.truststore.type=PEM\nssl.truststore.location=%s\nssl.keystore.type=PEM\nssl.keystore.location=%s\n",
			ca.File, ca.Keystore(ca.Client("mirror"))), 0o600))
	reserve := func(rule *kadm.ACLBuilder) {
		_, err := src.admin.CreateACLs(src.ctx(), rule)
		must(t, err)
	}
	p.topic("visible", 1)
	hidden := p.topic("hidden", 1)
	reserve(src.acl("User:other", hidden))
	p.eventually(1, "does not grant DESCRIBE on these topics.*: "+hidden+";", "start", secured, "--source-config", file)
	p.want(0, "mirroring 1 topic", "start", secured, "--source-config", file, "--exclude", hidden)

	reserve(src.acl("User:other", "team-").ResourcePatternType(kadm.ACLPatternPrefixed))
	p.eventually(1, `does not grant DESCRIBE on these topics.*: team-\*;`, "start", secured, "--exclude", hidden+"|other")
	p.want(0, "", "start", secured, "--throttle", "50MB")
	p.eventually(0, "visible", "promote", "--all")
}

func TestX30StartIsRefused(t *testing.T) {
	ownSource(t)
	p, _ := single(t, 1)
	closed, err := bt.FreeAddrs(1)
	must(t, err)
	source, hidden := p.src.addrs[0], newMillraceAt(t, closed[0])
	p.want(1, "cannot use the source "+closed[0]+".*connection refused", "start", closed[0])
	p.want(1, "at its advertised address "+closed[0], "start", hidden)
	p.eventually(1, "cannot use the source .*HTTP", "start", p.src.brokers[0].AdminAddr) // unless the server gives up first
	p.want(1, "the source is this cluster itself", "start", p.dst.addrs[0])
	p.want(1, "--topics: .*missing closing", "start", source, "--topics", "(")
	p.want(1, "--exclude: ", "start", source, "--exclude", "a)|(b")
	p.want(1, "is not HOST:PORT", "start", "127.0.0.1:99999")
	p.want(2, "is not HOST:PORT", "start", "127.0.0.1")
	p.want(2, "--throttle", "start", source, "--throttle", "fast")
	p.want(2, "--topics is empty", "start", source, "--topics", "")
	p.want(2, "name topics or give --all", "promote")
	p.want(1, "this cluster has no mirror", "promote", "--all")
	p.want(1, "this cluster has no mirror", "acknowledge", "--all")
	p.want(1, "there is no mirror", "status", "--check")
	topics, err := p.dst.admin.ListTopics(p.dst.ctx())
	must(t, err, equal(topics.Names(), "[]"))

	(&pair{t: t, dst: p.src}).want(1, "is read-only: .*millrace.admin.write=true", "start", p.dst.addrs[0])
}

// newMillraceAt returns the real address of a broker that advertises another.
func newMillraceAt(t *testing.T, advertised string) string {
	return bt.Start(t, pairs("advertised.listeners=PLAINTEXT://"+advertised)).Addr
}

func TestX30NodeWithoutTheFile(t *testing.T) {
	ownSource(t)
	clustered(t)
	p := newPair(newSource(t, 1), 3)
	// The nodes share a file system, but this path names each node's own working directory.
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "source.properties"), []byte("security.protocol=PLAINTEXT\n"), 0o600))
	for _, n := range p.dst.cluster.Nodes[:2] {
		n.End()
		n.Wrapper = []string{"env", "-C", dir}
	}
	p.dst.revive()
	p.eventually(1, "node 3 cannot use the source's client config", "start",
		p.src.addrs[0], "--source-config", "/proc/self/cwd/source.properties")
	p.want(0, "there is no mirror", "status")
}
