package cli

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"millrace/test/brokertest"
)

func wantOutput(t *testing.T, wantCode int, want, line string) {
	t.Helper()
	code, out, errOut := run(t, "", strings.Fields(line)...)
	if code != wantCode || !strings.Contains(out+errOut, want) {
		t.Errorf("%s: code %d, want %d and %q:\n%s%s", line, code, wantCode, want, out, errOut)
	}
}

func TestBrokerSufficesToFindTheAdminEndpoint(t *testing.T) {
	t.Parallel()
	b := serve(t, t.TempDir(), "--set", "millrace.admin.write=true")
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("\ufeff\r\nbootstrap.servers="+b.address+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, flags := range []string{" --timeout 1m -b " + b.address, " --timeout 1m --client-config " + file} {
		wantOutput(t, 0, "0 topics", "top --interval 1s"+flags)
		wantOutput(t, 0, `"findings"`, "diagnose --seconds 1 --json"+flags)
		wantOutput(t, 0, "there is no mirror", "mirror status"+flags)
		wantOutput(t, 1, "no mirror", "mirror promote --all"+flags)
	}
	wantOutput(t, 2, `--broker ":1" is not HOST:PORT`, "top -b :1")
	wantOutput(t, 2, "--broker is empty", "top --broker=")
}

func TestAnAdminEndpointOutOfReachIsExplained(t *testing.T) {
	t.Parallel()
	off := serve(t, t.TempDir(), "--set", "millrace.admin.listen=")
	wantOutput(t, 1, "has no admin endpoint: start it with millrace.admin.listen", "top --timeout 1m -b "+off.address)
	wantOutput(t, 1, "--broker-pid", "tune "+workloadFile(t, "")+" -b "+off.address)

	guarded := serve(t, t.TempDir(), "--set", "millrace.admin.token=a-token-of-some-length")
	wantOutput(t, 1, "MILLRACE_ADMIN_TOKEN", "diagnose --timeout 1m -b "+guarded.address)
	wantOutput(t, 1, "--admin HOST:PORT reaches the admin endpoint", "mirror status -b "+net.JoinHostPort(ownHost(t), "21092"))
}

func TestAnotherNodeServesWhereTheAdminEndpointIsOff(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	host := ownHost(t)
	peers := host + ":21093," + host + ":21193"
	start := func(id, admin string) {
		cmd := exec.Command(os.Args[0], "serve", "--data-dir", t.TempDir(), "--listen", host+":21"+id+"92", "--cluster", peers,
			"--peer-listen", host+":21"+id+"93", "--set", "millrace.admin.listen="+admin)
		cmd.Env = append(os.Environ(), childVariable+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	}
	start("0", "")
	start("1", host+":21144")

	brokertest.Eventually(t, "the other node's endpoint answers", func() bool {
		_, out, _ := run(t, "", "mirror", "status", "-b", host+":21092")
		return strings.Contains(out, "there is no mirror")
	})
}

func TestSecuredAdminEndpointOnAnotherPort(t *testing.T) {
	s := newSecured(t)
	s.serve("--set", "millrace.admin.listen=https://"+s.host+":21644")
	s.want(0, "0 topics", "", "top --interval 1s @admin")
	s.want(0, "there is no mirror", "", "mirror status -b "+s.host+":21092 @admin")
	s.want(1, "uses TLS: pass --client-config", "", "diagnose --timeout 1m --admin "+s.host+":21644")
	s.want(1, "client-config", "", "top --timeout 1m -b "+s.host+":21092")
}
