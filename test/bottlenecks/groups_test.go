package bottlenecks

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/kafka/group/progress"
)

// jarsVariable names the directory that has the jars of Apache Kafka's clients.
const jarsVariable = "MILLRACE_TEST_JARS"

// groups is a stage with many groups at once, since they mostly wait. Each reads the topic of its own name.
type groups struct {
	stage
	classPath string
	admin     *kadm.Client
}

func (s stage) startForGroups() *groups {
	classes := s.T.TempDir()
	g := &groups{stage: s, classPath: classes + ":" + filepath.Join(os.Getenv(jarsVariable), "*")}
	s.Exec("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", g.classPath, "-d", classes, "testdata/Consumer.java")

	s.Set("log.retention.check.interval.ms", "1000")
	s.StartAll()
	g.admin = kadm.NewClient(s.client("operator"))
	s.T.Cleanup(g.admin.Close)
	return g
}

func (g *groups) create(topic string, partitions int, configs ...string) {
	command := fmt.Sprintf("millrace topic create %s --replication-factor 3 --partitions %d", topic, partitions)
	g.paste(strings.Join(append([]string{command}, configs...), " --config "))
}

// feed writes so many copies of a record a second, to the partitions in turn.
func (g *groups) feed(rate int, record kgo.Record) (stop func()) {
	client := g.client("feeder", kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	g.T.Cleanup(client.Close)
	began, sent := time.Now(), 0
	return g.repeat(250*time.Millisecond, func(ctx context.Context) {
		for ; float64(sent) < time.Since(began).Seconds()*float64(rate); sent++ {
			client.Produce(ctx, new(record), nil)
		}
	})
}

// consumer is a process of testdata/consumer.py or testdata/Consumer.java.
type consumer struct {
	cmd     *exec.Cmd
	ended   sync.Once
	skipped atomic.Int64
}

// Write takes the lines that the process prints.
func (c *consumer) Write(lines []byte) (int, error) {
	for word := range strings.FieldsSeq(string(lines)) {
		n, _ := strconv.ParseInt(word, 10, 64)
		c.skipped.Add(n)
	}
	return len(lines), nil
}

func (c *consumer) end(signal syscall.Signal) {
	c.ended.Do(func() {
		c.cmd.Process.Signal(signal)
		c.cmd.Wait()
	})
}

func (g *groups) launch(program []string, group string, settings []string) *consumer {
	args := append(program[1:], strings.Join(g.Addrs(), ","), group, group)
	c := &consumer{cmd: exec.Command(program[0], append(args, settings...)...)}
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.cmd.Stdout = c
	g.Check(c.cmd.Start())
	g.T.Cleanup(func() { c.end(syscall.SIGKILL) })
	return c
}

func (g *groups) librdkafka(group string, settings ...string) *consumer {
	return g.launch([]string{os.Getenv(pythonVariable), "testdata/consumer.py"}, group, settings)
}

func (g *groups) java(group string, settings ...string) *consumer {
	return g.launch([]string{"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", g.classPath, "Consumer"}, group, settings)
}

// listed is a row of `group list --json`.
type listed struct {
	Group string
	Lag   int64
	progress.Status
}

func (l listed) String() string {
	text, _ := json.Marshal(l)
	return string(text)
}

func (g *groups) run(args ...string) string {
	return g.Exec("millrace", append(args, "--broker", strings.Join(g.Addrs(), ","))...)
}

func (g *groups) list() map[string]listed {
	var rows []listed
	g.Check(json.Unmarshal([]byte(g.run("group", "list", "--json")), &rows))
	byID := map[string]listed{}
	for _, row := range rows {
		byID[row.Group] = row
	}
	return byID
}

// watch lists the groups every second until done returns true, and logs each change of a verdict. It reports whether that was in time.
func (g *groups) watch(limit time.Duration, done func(map[string]listed) bool) bool {
	began, before := time.Now(), map[string]listed{}
	for ; time.Since(began) < limit; time.Sleep(time.Second) {
		now := g.list()
		for id, row := range now {
			if old := before[id]; old.Verdict != row.Verdict || old.Trouble != row.Trouble {
				g.T.Logf("%3.0f s: %s is %s %s, trouble %v, %s behind",
					time.Since(began).Seconds(), id, row.Verdict, row.Cause, row.Trouble, row.Behind())
			}
		}
		if before = now; done(now) {
			return true
		}
	}
	return false
}

// awaitTrouble expects groups to be in trouble with these verdicts, all at once.
func (g *groups) awaitTrouble(limit time.Duration, want map[string]progress.Verdict) {
	g.T.Helper()
	if !g.watch(limit, func(now map[string]listed) bool {
		for id, verdict := range want {
			if !now[id].Trouble || now[id].Verdict != verdict {
				return false
			}
		}
		return true
	}) {
		g.T.Fatalf("want %v, got:\n%s", want, g.run("group", "describe", "--all-groups"))
	}
}

// page returns a page of the admin endpoint, from every node.
func (g *groups) page(target string) (pages []string) {
	for _, n := range g.Nodes {
		_, text := n.AskAdmin(g.T, "GET", target, "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
		pages = append(pages, text)
	}
	return pages
}

func (g *groups) wantIn(what, text string, phrases ...string) {
	g.T.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			g.T.Errorf("%s lacks %q:\n%.6000s", what, phrase, text)
		}
	}
}
