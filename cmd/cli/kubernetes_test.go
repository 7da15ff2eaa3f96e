package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
)

func TestKubernetesSteps(t *testing.T) {
	stored := make(chan map[string]string, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v1/namespaces/shop/secrets", func(w http.ResponseWriter, r *http.Request) {
		var secret struct{ StringData map[string]string }
		switch {
		case r.Header.Get("Authorization") != "Bearer right" || json.NewDecoder(r.Body).Decode(&secret) != nil:
			http.Error(w, `{"message": "secrets is forbidden"}`, http.StatusForbidden)
		case len(stored) > 0:
			w.WriteHeader(http.StatusConflict)
		default:
			stored <- secret.StringData
		}
	})
	mux.HandleFunc("GET /api/v1/nodes/host1", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"metadata": {"labels": {"zone": "west"}}}`)
	})
	server, dir := httptest.NewTLSServer(mux), t.TempDir()
	defer server.Close()
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	environ := []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f := func(wantCode int, want string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		a := &base.App{Args: append([]string{"kubernetes", "--account", dir}, args...), Out: &out, Err: &out, Environ: environ}
		if code := Run(a); code != wantCode || !strings.Contains(out.String(), want) {
			t.Errorf("%q: code %d, %q; want code %d and %q", args, code, &out, wantCode, want)
		}
	}
	f(1, "mount its token", "secret", "keys")
	write("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	write("namespace", "shop\n")
	write("token", "wrong")
	f(1, "create the Secret keys: secrets is forbidden", "secret", "keys")
	write("token", "right")
	f(0, "created the Secret keys", "secret", "keys")
	f(0, "exists and was not changed", "secret", "keys")
	if len(stored) == 0 {
		t.Fatal("no Secret was stored")
	}
	data := <-stored
	if len(data["cluster.secret"]) < 32 || len(data["admin-token"]) < 16 || data["admin-password"] == data["admin-token"] {
		t.Errorf("the Secret holds %q", data)
	}

	file := filepath.Join(dir, "rack")
	f(1, "kubectl label node host1 row=VALUE", "rack", "host1", "row", file)
	f(1, "read the Node host2: 404", "rack", "host2", "zone", file)
	f(0, "", "rack", "host1", "zone", file)
	if rack, err := os.ReadFile(file); string(rack) != "west\n" {
		t.Errorf("the file holds %q: %v", rack, err)
	}
	f(2, "NODE LABEL FILE", "rack", "host1")
	environ = nil
	f(1, "run this command in a Pod", "secret", "keys")
}

func TestKubernetesMaintenanceWaitsWhileItsFileExists(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pod.maintenance")
	// f calls act once the command says that it waits.
	f := func(wantCode int, act func(interrupt func())) {
		t.Helper()
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		said, out := io.Pipe()
		code := make(chan int)
		go func() {
			defer close(code)
			defer out.Close()
			code <- Run(&base.App{Context: ctx, Args: []string{"kubernetes", "maintenance", file}, Out: out, Err: io.Discard})
		}()
		if line, _ := bufio.NewReader(said).ReadString('\n'); !strings.Contains(line, "-c maintenance") {
			t.Errorf("it says %q", line)
		}
		act(cancel)
		if got := <-code; got != wantCode {
			t.Errorf("code %d, want %d", got, wantCode)
		}
	}
	f(1, func(interrupt func()) { interrupt() })
	f(0, func(func()) { os.Remove(file) })
}

func TestKubernetesStepsOnADataDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	f := func(wantCode int, want string, wantHeld bool, args ...string) {
		t.Helper()
		code, out, errOut := run(t, "", append(append([]string{"kubernetes"}, args...), "--data-dir", dir)...)
		held, _ := exists(filepath.Join(dir, "retention.hold"))
		if code != wantCode || !strings.Contains(out+errOut, want) || held != wantHeld {
			t.Errorf("%q: code %d, %q, held %t", args, code, out+errOut, held)
		}
	}
	f(1, "no such file", false, "resume-retention")
	f(0, "paused", true, "pause-retention")
	f(2, "stop", true, "pause-retention", "stop")
	f(1, "has not run in a cluster", true, "rejoin")
	f(0, "compaction run", false, "resume-retention")
	f(0, "compaction run", false, "resume-retention")
}
