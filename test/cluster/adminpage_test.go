package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/netio/peer"
	"millrace/test/brokertest"
)

// awaitOutput repeats get until its result matches all patterns.
func awaitOutput(t *testing.T, get func() string, patterns ...string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		text := get()
		missing := slices.IndexFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(text) })
		if missing < 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("no match of %s in:\n%s", patterns[missing], text)
		}
	}
}

// adminCall returns a function that GETs a path, or POSTs a body to it, and returns the status and the response.
func adminCall(n *brokertest.Node, path string, body ...string) func() string {
	return func() string {
		method := http.MethodGet
		if body != nil {
			method = http.MethodPost
		}
		request, _ := http.NewRequest(method, "http://"+n.AdminAddr+path, strings.NewReader(strings.Join(body, "")))
		request.Header.Set("Content-Type", "application/json")
		response, err := (&http.Client{Timeout: brokertest.Patience}).Do(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return fmt.Sprint(response.StatusCode, " ", string(text))
	}
}

func TestAdminShowsTheClusterFromAnyNode(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t, 3, "millrace.admin.write=true", "broker.session.timeout.ms=60000")
	controller := c.Controller(t, c.Nodes[0])
	asked, other := c.Others(controller)[0], c.Others(controller)[1]
	shared := c.NewTopic(t, map[string]string{"min.insync.replicas": "2"}, []int32{controller.ID, asked.ID, other.ID})
	remote := soleReplica(t, c, other)
	expect := func(path string, patterns ...string) {
		t.Helper()
		awaitOutput(t, adminCall(asked, path), patterns...)
	}
	source := func(n *brokertest.Node) string { return fmt.Sprintf(`"source":%d,`, n.ID) }

	expect("/api/topic?name="+remote.Name, `"offsets":1,`, `"here":false,`+source(other), `"high_watermark":1,`)
	expect("/api/records?topic="+remote.Name, `"text":"a"`, source(other))
	expect("/api/records?limit=0&topic="+remote.Name, `^400 .*limit`)
	expect("/api/records?partition=1&topic="+remote.Name, `^404`)
	expect("/api/cluster", `("state":"up","voter":true.*){3}`, `"troubled_topics":\[\]`)
	member := c.Controller(t, asked).NewMember(t, "g\xff")
	member.Generation = -1
	member.Commit(8, remote, 0, nil)
	expect("/api/groups", `"id":"g\\\\xff".*"lag":1,`)
	awaitOutput(t, adminCall(asked, "/api/group/delete", `{"id":"g\\xff"}`), `^200`)
	awaitOutput(t, adminCall(asked, "/api/records/delete", `{"name":"`+remote.Name+`","before":-1}`), `^200`)
	expect("/api/topic?name="+remote.Name, `"log_start_offset":1,`)
	checkDoctor(t, asked, other)

	other.Kill(t)
	expect("/metrics", `_offline 1\n`, `partitions_under_replicated 1\n`, `partitions_at_min_isr 1\n`,
		`partitions_under_min_isr 0\n`, `_fenced 1\n`, `_voters 3\n`, `_lease 1\n`)
	brokertest.Dial(t, controller.Addr).MustProduce(shared, 0, brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), "b", "c")...))
	awaitOutput(t, adminCall(controller, "/metrics"), fmt.Sprintf(`_lag_records{replica="%d"} 2\n`, other.ID),
		`replication_sent_bytes_total [1-9]`, `_isr_shrinks_total [1-9]`)
	expect("/api/cluster", `"lag":2,[^}]*"state":"fenced"`)
	expect("/api/topic?name="+remote.Name, `"partitions_unknown":1`, `"isr":\[\]`, `"condition":"offline"`, `"source":-1`)
	expect("/api/records?topic="+remote.Name, `^503 .*none responds`)

	follower := brokertest.Dial(t, asked.Addr)
	brokertest.Eventually(t, "the follower has the high watermark", func() bool { return follower.Fetch(shared, 0, 0).HighWatermark == 2 })
	controller.Pause(t)
	expect("/api/records?topic="+shared.Name, `"text":"c"`, source(asked))
	expect("/api/topic?name="+shared.Name, `"offsets":2,`, source(asked))
	expect("/api/cluster", `"raft_leader":-1`, `"state":"unreachable"`)
	expect("/api/groups", `^200`)
	expect("/metrics", `_leader_id -1\n`, `cause="gathering"} 0\n`)
}

func checkDoctor(t *testing.T, n, other *brokertest.Node) {
	binary, err := brokertest.Binary()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(err, peer.WriteSecret(secret)); err != nil {
		t.Fatal(err)
	}
	doctor := func(dir string, args ...string) func() string {
		return func() string {
			// The exit code depends on the host.
			out, _ := exec.Command(binary, append([]string{"doctor", "--data-dir", dir}, args...)...).CombinedOutput()
			return string(out)
		}
	}
	const all = `(?s)(peer \S+ node \d of cluster \S+ round trip.*){3}`
	awaitOutput(t, doctor(n.DataDir), all, `note +advertised host of node 2`,
		`ok +min.insync.replicas: 2 by default, with replication factor 3`)
	awaitOutput(t, doctor(t.TempDir(), "--cluster", n.PeerAddr+","+other.Addr),
		all, `serious +peer `+other.Addr+`: speaks another protocol`)
	awaitOutput(t, doctor(n.DataDir, "--cluster-secret", secret), `serious +peer \S+ secret not accepted`)
}
