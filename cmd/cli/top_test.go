package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
)

// TestTop runs top against an admin endpoint that reports hostile client names.
func TestTop(t *testing.T) {
	answers := map[string]string{
		"/api/overview": `{"node_id":7,"topics":1,"partitions":3,"groups":1,"connections":2,"health":"disk \u001b[2J"}`,
		"/api/history":  `{"columns":["time","cpus","produce_p99_seconds"],"rows":[[1,0.5,-1]]}`,
		"/api/topics": `{"rows":[{"name":"orders","partitions":3,"offsets":40,"bytes":2000,` +
			`"records_in_per_second":12.4,"bytes_growth_per_second":null}]}`,
		"/api/clients": `{"rows":[{"id":"\u001b[31mred\n","connections":1,"produced_bytes_per_second":1500}]}`,
		"/api/groups":  `{"rows":[{"id":"g\u202e","state":"Stable","members":1,"lag":9,"lag_growth_per_second":-3}]}`,

		"/api/traffic": `{}`, "/api/old-clients": `{}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer a token of some length" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if r.URL.Query().Get("sort") == "verdict" {
			w.Write([]byte(`{"rows":[{"id":"billing","lag":1,"verdict":"stuck","trouble":true}]}`))
			return
		}
		w.Write([]byte(answers[r.URL.Path]))
	}))
	defer server.Close()
	address := strings.TrimPrefix(server.URL, "http://")
	code, _, errOut := run(t, "", "top", "--admin", address)
	if code != exitFailed || !strings.Contains(errOut, "MILLRACE_ADMIN_TOKEN") {
		t.Errorf("without a token: %d %s", code, errOut)
	}
	with := func(args ...string) (int, string, string) {
		var o, e strings.Builder
		a := &base.App{Args: append([]string{"top", "--admin", address, "--interval", "1s"}, args...), Out: &o, Err: &e,
			Environ: []string{"MILLRACE_ADMIN_TOKEN=a token of some length"}, Context: t.Context()}
		return Run(a), o.String(), e.String()
	}
	code, out, errOut := with()
	for _, want := range []string{"node 7", `UNHEALTHY: disk \x1b[2J`, "0.50 CPUs", "p99 -,",
		"orders  3           40       2.0 kB      12            -", `\x1b[31mred\x0a`, "1.5 kB", `g\u202e`, "9    -3", "STUCK"} {
		if code != exitDone || !strings.Contains(out, want) {
			t.Errorf("code %d %s, no %q in\n%s", code, errOut, want, out)
		}
	}
	if strings.Contains(out, "\x1b") {
		t.Error("a client's escape sequence reaches the terminal")
	}
	code, out, errOut = with("--json")
	var look busiest
	if err := json.Unmarshal([]byte(out), &look); code != exitDone || err != nil ||
		look.Topics[0].Name != "orders" || look.Figures["cpus"] != 0.5 {
		t.Errorf("--json: %d %v %s\n%s", code, err, errOut, out)
	}
	if len(look.Groups) != 1 || look.Groups[0].Trouble {
		t.Errorf("--json lacks the busiest group: %+v", look.Groups)
	}
	nobody, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody.Close()
	code, _, errOut = run(t, "", "top", "--admin", nobody.Addr().String())
	if code != exitFailed || !strings.Contains(errOut, "millrace.admin.listen") {
		t.Errorf("nobody there: %d %s", code, errOut)
	}
	for _, args := range [][]string{{"--interval", "10ms"}, {"--rows", "0"}, {"--timeout", "0s"}, {"--admin", "a b"}} {
		code, _, errOut = run(t, "", append([]string{"top"}, args...)...)
		if code != exitUsage {
			t.Errorf("%v: %d %s", args, code, errOut)
		}
	}
}

func TestTopSaysWhyANodeIsFenced(t *testing.T) {
	var c clusterHealth
	err := json.Unmarshal([]byte(`{"nodes":[{"node_id":2,"state":"fenced","report":null,"findings":["its disk is stalled"]}]}`), &c)
	var out strings.Builder
	if c.write(&out, ""); err != nil || !strings.Contains(out.String(), "UNHEALTHY: node 2: its disk is stalled") {
		t.Errorf("%v\n%s", err, &out)
	}
}
