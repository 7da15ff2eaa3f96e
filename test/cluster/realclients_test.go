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
)

// realClients are Java's and librdkafka's producers and consumers on one topic. Their settings are the defaults, except that
// the groups begin at the earliest offset. There is a producer and a member of the group for each partition: a client that talks
// to every broker anyway would never be stuck with one that is cut off.
//
// Each library has a program in testdata with the arguments BROKERS TOPIC PARTITIONS PREFIX. Four times a second it writes a record
// to each partition: PREFIX, given in hex, and a number that rises by 100, which makes the shortest recordID.value. It prints
// "acked" or "read" with partition, offset and value in hex, or "failed" with an error. When its input ends, the producers
// finish, it prints "flushed", and the consumers go on.
type realClients struct {
	*workload
	pauses *pauses
}

// startRealClients returns nil if the clients are not installed.
func (l *lab) startRealClients(p *pauses) *realClients {
	cache := cmp.Or(os.Getenv("MILLRACE_CLIENTS_CACHE"), os.Getenv("HOME")+"/.cache/millrace-clients")
	for _, part := range []string{"java", "python"} {
		if _, err := os.Stat(filepath.Join(cache, part+".stamp")); err != nil {
			l.t.Logf("NOT RUN: Java's and librdkafka's clients, which need `bench/clients/setup/setup.sh java python`: %v", err)
			return nil
		}
	}
	c := &realClients{l.newWorkload(1, nil), p}
	c.start("Java", recordID{Producer: 0, Guarantee: exactlyOnce},
		"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dlog4j2.level=INFO", "-cp", cache+"/java/lib/*", "testdata/Steady.java")
	c.start("librdkafka", recordID{Producer: 1, Guarantee: anyOrder}, cache+"/venv/bin/python", "testdata/steady.py")
	c.await("the real clients run", func() bool { return p.progressedSince(time.Time{}) == 4*len(c.replicas) })
	return c
}

func (c *realClients) start(name string, id recordID, command ...string) {
	dir := cmp.Or(os.Getenv("MILLRACE_TEST_LOGS"), c.l.t.TempDir())
	c.l.check(os.MkdirAll(dir, 0o755))
	log, err := os.Create(filepath.Join(dir, name+".log"))
	c.l.check(err)
	cmd := exec.CommandContext(c.whileOpen, command[0], append(command[1:], strings.Join(c.l.Addrs(), ","), c.topic.Name,
		fmt.Sprint(len(c.replicas)), fmt.Sprintf("%x", id.value()[:2]))...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	input, errIn := cmd.StdinPipe()
	output, errOut := cmd.StdoutPipe()
	c.l.check(cmp.Or(errIn, errOut, cmd.Start()))
	c.consumed[name+" consumer"] = make([]atomic.Int64, len(c.replicas))
	next, flushed := c.consumed[name+" consumer"], make(chan struct{})
	markFlushed := sync.OnceFunc(func() { close(flushed) })
	c.reading.Go(func() {
		defer log.Close()
		defer markFlushed()
		c.follow(name, output, log, next, markFlushed)
		if err := cmd.Wait(); c.whileOpen.Err() == nil {
			c.report("client ended", "%s: %v; see %s", name, err, log.Name())
		}
	})
	c.producing.Go(func() {
		<-c.whileProducing.Done()
		input.Close()
		select {
		case <-flushed:
		case <-time.After(brokertest.Patience):
			c.report("producer gave up", "%s does not finish", name)
		}
	})
}

// follow records a program's output in the history.
func (c *realClients) follow(name string, output io.Reader, log io.Writer, next []atomic.Int64, flushed func()) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var (
			event string
			at    logSlot
			value []byte
		)
		_, err := fmt.Sscanf(lines.Text(), "%s %d %d %x", &event, &at.partition, &at.offset, &value)
		switch {
		case event == "acked" && err == nil:
			c.ack(at, c.readValue(name+" producer", at, value))
			c.pauses.progress(name+" producer", at.partition, time.Now())
		case event == "read" && err == nil:
			if c.deliver(name+" consumer", next, at, value) {
				c.pauses.progress(name+" consumer", at.partition, time.Now())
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

// awaitProgress waits for the clients to make progress. A timeout is not an error here: the pause continues, and is judged
// later.
func (c *realClients) awaitProgress() {
	for began := time.Now(); c.pauses.progressedSince(began) < 4*len(c.replicas) && time.Since(began) < brokertest.Patience; {
		c.failOnAnomaly()
		time.Sleep(50 * time.Millisecond)
	}
}
