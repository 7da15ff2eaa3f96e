package cluster

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// realClients are Java's and librdkafka's producers and consumers on one topic. Their settings are the defaults, except that
// the groups begin at the earliest offset. There is a producer and a member of the group for each partition: a client that talks
// to every broker anyway would never be stuck with one that is cut off.
//
// Each library has a program in testdata with the arguments BROKERS TOPIC PARTITIONS PREFIX. Four times a second it writes a record
// to each partition: PREFIX, given in hex, and a number that rises by 100, which makes the shortest RecordID.value. It prints
// "acked" or "read" with partition, offset and value in hex, or "failed" with an error. When its input ends, the producers
// finish, it prints "flushed", and the consumers go on.
type realClients struct {
	*checker.Workload
	pauses *pauses
}

// startRealClients returns nil if the clients are not installed.
func startRealClients(l *lab.Lab, p *pauses) *realClients {
	cache := cmp.Or(os.Getenv("MILLRACE_CLIENTS_CACHE"), os.Getenv("HOME")+"/.cache/millrace-clients")
	for _, part := range []string{"java", "python"} {
		if _, err := os.Stat(filepath.Join(cache, part+".stamp")); err != nil {
			l.T.Logf("NOT RUN: Java's and librdkafka's clients, which need `test/clients/setup/setup.sh java python`: %v", err)
			return nil
		}
	}
	c := &realClients{checker.NewWorkload(l, 1, nil), p}
	c.start("Java", checker.RecordID{Producer: 0, Guarantee: checker.ExactlyOnce},
		"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dlog4j2.level=INFO", "-cp", cache+"/java/lib/*", "testdata/Steady.java")
	c.start("librdkafka", checker.RecordID{Producer: 1, Guarantee: checker.AnyOrder}, cache+"/venv/bin/python", "testdata/steady.py")
	c.Await("the real clients run", func() bool { return p.progressedSince(time.Time{}) == 4*len(c.Replicas) })
	return c
}

func (c *realClients) start(name string, id checker.RecordID, command ...string) {
	dir := cmp.Or(os.Getenv("MILLRACE_TEST_LOGS"), c.Lab.T.TempDir())
	c.Lab.Check(os.MkdirAll(dir, 0o755))
	log, err := os.Create(filepath.Join(dir, name+".log"))
	c.Lab.Check(err)
	cmd := exec.CommandContext(c.WhileOpen, command[0], append(command[1:], strings.Join(c.Lab.Addrs(), ","), c.Topic.Name,
		fmt.Sprint(len(c.Replicas)), fmt.Sprintf("%x", id.Value()[:2]))...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	input, errIn := cmd.StdinPipe()
	output, errOut := cmd.StdoutPipe()
	c.Lab.Check(cmp.Or(errIn, errOut, cmd.Start()))
	c.Consumed[name+" consumer"] = make([]atomic.Int64, len(c.Replicas))
	next, flushed := c.Consumed[name+" consumer"], make(chan struct{})
	markFlushed := sync.OnceFunc(func() { close(flushed) })
	c.Reading.Go(func() {
		defer log.Close()
		defer markFlushed()
		c.follow(name, output, log, next, markFlushed)
		if err := cmd.Wait(); c.WhileOpen.Err() == nil {
			c.Report("client ended", "%s: %v; see %s", name, err, log.Name())
		}
	})
	c.Producing.Go(func() {
		<-c.WhileProducing.Done()
		input.Close()
		select {
		case <-flushed:
		case <-time.After(brokertest.Patience):
			c.Report("producer gave up", "%s does not finish", name)
		}
	})
}

// follow records a program's output in the history.
func (c *realClients) follow(name string, output io.Reader, log io.Writer, next []atomic.Int64, flushed func()) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var (
			event string
			at    checker.LogSlot
			value []byte
		)
		_, err := fmt.Sscanf(lines.Text(), "%s %d %d %x", &event, &at.Partition, &at.Offset, &value)
		switch {
		case event == "acked" && err == nil:
			c.Ack(at, c.ReadValue(name+" producer", at, value))
			c.pauses.progress(name+" producer", at.Partition, time.Now())
		case event == "read" && err == nil:
			if c.Deliver(name+" consumer", next, at, value) {
				c.pauses.progress(name+" consumer", at.Partition, time.Now())
			}
		case event == "failed":
			c.pauses.complain("%s: %s", name, lines.Text())
		case event == "flushed":
			flushed()
		default:
			fmt.Fprintln(log, time.Now().Format("15:04:05.000"), lines.Text())
		}
	}
}

// AwaitProgress waits for the clients to make progress. A timeout is not an error here: the pause continues, and is judged
// later.
func (c *realClients) awaitProgress() {
	for began := time.Now(); c.pauses.progressedSince(began) < 4*len(c.Replicas) && time.Since(began) < brokertest.Patience; {
		c.FailOnAnomaly()
		time.Sleep(50 * time.Millisecond)
	}
}
