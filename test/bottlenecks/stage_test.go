package bottlenecks

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/volume"
	"millrace/perf/diagnosis"
	"millrace/test/brokertest"
	"millrace/test/lab"
)

// samplesVariable names the directory that keeps the last diagnosis of each step.
const samplesVariable = "MILLRACE_TEST_SAMPLES"

// attempts bounds the diagnoses of one step. The first may still see a load begin or a backlog drain.
const attempts = 4

func TestMain(m *testing.M) {
	volume.ServeIfAsked()
	m.Run()
}

type answer struct {
	diagnosis.Report
	Sample diagnosis.Sample
}

type stage struct{ *lab.Lab }

func samplesDir(t *testing.T) string {
	dir := os.Getenv(samplesVariable)
	if dir == "" {
		t.Skip("runs in make test-diagnose")
	}
	return dir
}

func run(t *testing.T, body func(stage)) {
	dir := samplesDir(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.Isolated)
		l.Check(os.MkdirAll(dir, 0o755))
		binary, err := brokertest.Binary()
		l.Check(err)

		// Advice is pasted into a shell.
		bin := t.TempDir()
		l.Check(os.Symlink(binary, filepath.Join(bin, "millrace")))
		t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
		body(stage{l})
	})
}

// paste runs commands against the cluster.
func (s stage) paste(commands ...string) {
	s.T.Helper()
	for _, command := range commands {
		s.Exec("sh", "-c", command+" --broker "+s.Nodes[0].Addr)
	}
}

// start starts the nodes and creates the topic "orders".
func (s stage) start(topicFlags string) {
	s.StartAll()
	s.paste("millrace topic create orders --replication-factor 3 " + topicFlags)
}

// createOn creates a topic whose partitions all have the given replicas.
func (s stage) createOn(topic string, partitions int32, configs map[string]string, replicas ...int32) {
	spec := brokertest.NewTopicSpec(topic, -1, configs)
	spec.ReplicationFactor = -1
	for p := range partitions {
		spec.ReplicaAssignment = append(spec.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	resp := s.Nodes[0].Request(s.T, brokertest.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse)
	s.Check(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

func (s stage) diagnose(asked *brokertest.Node, step string) (a answer) {
	s.T.Helper()
	text := []byte(s.Exec("env", "MILLRACE_ADMIN_TOKEN="+asked.Settings["millrace.admin.token"],
		"millrace", "diagnose", "--json", "--seconds", "3", "--admin", "http://"+asked.AdminAddr))
	s.Check(json.Unmarshal(text, &a))
	s.Check(os.WriteFile(filepath.Join(samplesDir(s.T), strings.ReplaceAll(s.T.Name(), "/", "-")+"-"+step+".json"), text, 0o644))
	s.T.Logf("%s: %s", step, a)
	return a
}

func (a answer) causes() (causes []diagnosis.Cause) {
	for _, f := range a.Findings {
		causes = append(causes, f.Cause)
	}
	return causes
}

func (a answer) of(cause diagnosis.Cause) []diagnosis.Finding {
	return slices.DeleteFunc(slices.Clone(a.Findings), func(f diagnosis.Finding) bool { return f.Cause != cause })
}

// traffic returns the MB/s that were produced and fetched.
func (a answer) traffic() (in, out float64) {
	for _, n := range a.Sample.Nodes {
		for _, t := range n.Topics {
			in += float64(t.ProducedBytes) / n.Seconds / 1e6
			out += float64(t.FetchedBytes) / n.Seconds / 1e6
		}
	}
	return in, out
}

func (a answer) String() string {
	var produce float64
	for _, p := range a.Produce {
		produce += p.Seconds
	}
	in, out := a.traffic()
	return fmt.Sprintf("%v, %.2f MB/s in, %.0f out, Produce %.1f ms. %s", a.causes(), in, out, 1e3*produce, a.Summary)
}

// named expects a cause to come first, with a phrase that says who or what is behind it.
func (s stage) named(cause diagnosis.Cause, phrase string) (f diagnosis.Finding) {
	s.T.Helper()
	for range attempts {
		a := s.diagnose(s.Nodes[1], "staged")
		if len(a.Findings) == 0 {
			continue
		}
		if f = a.Findings[0]; f.Cause == cause && strings.Contains(f.Text, phrase) {
			s.T.Log(f.Text, f.Advice, f.Commands)
			return f
		}
	}
	s.T.Fatalf("want %s with %q first, got %+v", cause, phrase, f)
	return f
}

// cured expects a finding to go while the load continues.
func (s stage) cured(f diagnosis.Finding) {
	s.T.Helper()
	for range attempts {
		a := s.diagnose(s.Nodes[1], "cured")
		if in, out := a.traffic(); in+out > 0 && len(a.Notes) == 0 && !slices.Contains(a.causes(), f.Cause) {
			return
		}
	}
	s.T.Fatalf("the advice did not remove %s", f.Cause)
}

// advised returns the number that a finding's advice gives for a setting.
func (s stage) advised(f diagnosis.Finding, setting string) int {
	s.T.Helper()
	match := regexp.MustCompile(regexp.QuoteMeta(setting) + `=(\d+)`).FindStringSubmatch(f.Advice)
	if match == nil {
		s.T.Fatalf("no %s in %q", setting, f.Advice)
	}
	value, err := strconv.Atoi(match[1])
	s.Check(err)
	return value
}

// nothing expects a diagnosis without findings at the first attempt.
func (s stage) nothing(asked *brokertest.Node, step, summary string) {
	s.T.Helper()
	if a := s.diagnose(asked, step); len(a.Findings) > 0 || !strings.HasPrefix(a.Summary, summary) {
		s.T.Errorf("want %q and no finding, got %+v", summary, a.Findings)
	}
}

// TestKeptSamples applies the present rules to the samples of earlier runs, and fails if a first finding has changed.
func TestKeptSamples(t *testing.T) {
	paths, _ := filepath.Glob(filepath.Join(samplesDir(t), "*.json"))
	for _, path := range paths {
		var then answer
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &then)
		}
		if err != nil {
			t.Fatal(err)
		}

		now := answer{diagnosis.Diagnose(then.Sample), then.Sample}
		if append(now.causes(), "")[0] != append(then.causes(), "")[0] {
			t.Errorf("%s had %v, and now has %s", filepath.Base(path), then.causes(), now)
		}
	}
}
