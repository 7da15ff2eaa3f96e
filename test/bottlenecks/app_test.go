package bottlenecks

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/perf/diagnosis"
)

// pythonVariable names an interpreter that has confluent-kafka.
const pythonVariable = "MILLRACE_TEST_PYTHON"

// app runs a behaviour of testdata/app.py as the client "culprit", until stop is called or the test ends.
func (s stage) app(behaviour string, number float64, settings ...string) (stop func()) {
	args := []string{"testdata/app.py", strings.Join(s.Addrs(), ","), behaviour, fmt.Sprint(number), "client.id=culprit"}
	cmd := exec.Command(os.Getenv(pythonVariable), append(args, settings...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = s.T.Output()
	s.Check(cmd.Start())

	stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		defer time.AfterFunc(10*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
	})
	s.T.Cleanup(stop)
	return stop
}

// innocents are a producer of 100 records a second and its consumer, both at franz-go's defaults, on a topic of their own.
type innocents struct {
	stage
	received atomic.Int64
}

func (s stage) startInnocents() *innocents {
	s.paste("millrace topic create audit --replication-factor 3 --partitions 3")
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Addrs()...), kgo.ClientID("innocent"))...)
		s.Check(err)
		s.T.Cleanup(client.Close)
		return client
	}

	i := &innocents{stage: s}
	producer := connect(kgo.DefaultProduceTopic("audit"))
	consumer := connect(kgo.ConsumeTopics("audit"), kgo.ConsumerGroup("auditors"))
	s.repeat(10*time.Millisecond, func(ctx context.Context) { producer.Produce(ctx, kgo.SliceRecord(make([]byte, 100)), nil) })
	s.repeat(0, func(ctx context.Context) { i.received.Add(int64(consumer.PollFetches(ctx).NumRecords())) })
	s.Await("the innocent consumer reads", func() bool { return i.received.Load() > 0 })
	return i
}

// curedHarmlessly expects a finding to go, while the innocents keep most of their rate and get no blame.
func (i *innocents) curedHarmlessly(f diagnosis.Finding) {
	i.T.Helper()
	i.cured(f)

	before := i.received.Load()
	a := i.diagnose(i.Nodes[1], "after")
	if got := i.received.Load() - before; got < 150 {
		i.T.Errorf("the innocent consumer got %d records in 3 s, want about 300", got)
	}
	for _, found := range append(a.Findings, f) {
		if found.Cause != diagnosis.Refused && strings.Contains(found.Subject+strings.Join(found.Commands, " "), "innocent") {
			i.T.Errorf("the innocents are blamed: %+v", found)
		}
	}
}
