package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"millrace/test/brokertest"
)

func TestLoginsWorkAtOnceOnTheFirstReleasesData(t *testing.T) {
	s := newSecured(t)
	os.Mkdir(s.dir+"/data", 0o750)
	if out, err := exec.Command("tar", "-xzf", "../../test/storage/testdata/data-1.tar.gz",
		"-C", s.dir+"/data").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := s.serve("--set", "millrace.clock.check=false")
	if !strings.Contains(c.text(), "feature level raised") {
		t.Errorf("the log does not tell of the raise:\n%s", c.text())
	}
	if code, _, stderr := run(t, "", "topic", "list", "--client-config", s.dir+"/admin.properties"); code != 0 {
		t.Errorf("the first login failed: %s", stderr)
	}
}

func TestVerifiersAreNotReadableByOthers(t *testing.T) {
	s := newSecured(t)
	private := func(name string) {
		if info, err := os.Stat(filepath.Join(s.dir, "data", name)); err != nil || info.Mode()&0o007 != 0 {
			t.Errorf("%s is open to other users: %v", name, err)
		}
	}
	s.serve().end(syscall.SIGTERM)
	private("meta")
	private("meta.copy")
	private("index")
	os.Chmod(s.dir+"/data/meta", 0o755)
	s.serve().end(syscall.SIGTERM)
	private("meta")
	options, _ := filepath.Glob(s.dir + "/data/meta/OPTIONS-*")
	s.write("data/meta/"+filepath.Base(options[0]), "damaged")
	s.want(0, "(?s)what can be read.*acl list", "", "inspect --repair --dry-run=false --data-dir DIR/data")
	private("meta")
}

func TestAdminSocketRefusesOtherUsersDespiteItsMode(t *testing.T) {
	s := newSecured(t)
	s.serve()
	os.Chmod(s.dir+"/data", 0o755)
	os.Chmod(s.dir+"/data/admin.sock", 0o666)
	data, err := os.Open(s.dir + "/data")
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	// The paths in /proc avoid the private directories above the program and the data.
	other := exec.Command("/proc/self/exe", "user", "list", "--timeout", "1m", "--data-dir", "/proc/self/fd/3")
	other.Env, other.ExtraFiles = []string{childVariable + "=1"}, []*os.File{data}
	other.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	out, err := other.CombinedOutput()
	if other.Process == nil {
		t.Skipf("running as another user needs root: %v", err)
	}
	if err == nil || !strings.Contains(string(out), "only root and the broker's user") {
		t.Errorf("%v: %s", err, out)
	}
	s.want(0, "admin", "", "user list --timeout 1m --data-dir DIR/data")
}

func TestEveryRefusalNamesTheWayOut(t *testing.T) {
	s := newSecured(t)
	s.serve()
	s.want(0, "", "secret", "user create anna @admin")
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=secret")
	for _, command := range []string{"consume t", "topic describe t", "group describe g", "shard list", "cluster status"} {
		s.want(1, "acl allow", "", command+" @anna")
	}
}

func TestDoctorChecksCertificates(t *testing.T) {
	s := newSecured(t)
	f := func(want, setting string) {
		t.Helper()
		_, out, errOut := run(t, "", "doctor", "--data-dir", s.dir, "--config", s.dir+"/broker.properties", "--set", setting)
		if !strings.Contains(out, want) {
			t.Errorf("%s: want %q:\n%s%s", setting, want, out, errOut)
		}
	}
	f("ok       certificate of SASL_SSL", "node.id=1")
	f("serious  certificate of HTTPS", "ssl.keystore.location="+s.dir+"/ca.pem")
	f("--renew --host other.invalid", "advertised.listeners=SASL_SSL://other.invalid:9092")
	os.Chmod(s.dir+"/broker.pem", 0o644)
	f("chmod o-r", "node.id=1")
}

func TestAdminSocketWorksOnEveryNode(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	for _, n := range brokertest.StartCluster(t, 3, "millrace.audit.log="+t.TempDir()+"/audit").Nodes {
		s := &secured{T: t, dir: n.DataDir}
		s.want(0, "feature level", "", "cluster upgrade --timeout 1m --data-dir DIR")
	}
}
