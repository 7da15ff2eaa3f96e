package operations

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/admin"
	"millrace/perf/diagnosis"
	bt "millrace/test/brokertest"
)

// awaitSample repeats work during windows of a second, until lacks finds nothing missing in a sample.
func awaitSample(t *testing.T, b *bt.Broker, work func(), lacks func(nodes []diagnosis.Node) string) {
	t.Helper()
	bt.Eventually(t, "a complete sample", func() bool {
		var d admin.Diagnosis
		done := make(chan error, 1)
		go func() {
			response, err := http.Get("http://" + b.AdminAddr + "/api/diagnosis?seconds=1")
			if err == nil {
				defer response.Body.Close()
				err = json.NewDecoder(response.Body).Decode(&d)
			}
			done <- err
		}()
		for work != nil && len(done) == 0 {
			work()
		}
		if err := <-done; err != nil || len(d.Sample.Nodes) == 0 {
			t.Fatalf("no sample: %v", err)
		}

		missing := lacks(d.Sample.Nodes)
		if missing != "" {
			t.Logf("the sample lacks %s: %+v", missing, d.Sample)
		}
		return missing == ""
	})
}

func dialAs(t *testing.T, b *bt.Broker, id string) *bt.Conn {
	c := bt.Dial(t, b.Addr)
	c.ClientID = &id
	return c
}

func sampledClient(n diagnosis.Node, id string) diagnosis.Client {
	if at := slices.IndexFunc(n.Clients, func(c diagnosis.Client) bool { return c.ID == id }); at >= 0 {
		return n.Clients[at]
	}
	return diagnosis.Client{}
}

func TestSampleOfACluster(t *testing.T) {
	c := bt.StartCluster(t, 3)
	topic := c.NewTopic(t, map[string]string{"flush.messages": "1", "compression.type": "uncompressed"}, []int32{2, 1, 3}, []int32{2, 3, 1})
	writer := dialAs(t, c.Node(2).Broker, "writer")
	batch := bt.BatchOf(strings.Repeat("x", 5000), "y").Compressed(bt.Zstd).Encode()

	awaitSample(t, c.Node(1).Broker, func() { writer.Produce(topic, 1, batch) }, func(nodes []diagnosis.Node) string {
		n := nodes[1]
		flows, p := sampledClient(n, "writer").Flows, n.Produce
		switch total := p.QueueSeconds + p.WriteSeconds + p.FsyncSeconds + p.FollowersSeconds; {
		case n.State != diagnosis.Measured || n.Leaders != 2 || n.PreferredLeaders != 2 || n.Host != nodes[0].Host:
			return "the leader"
		case min(p.QueueSeconds, p.WriteSeconds, p.FsyncSeconds, p.FollowersSeconds) <= 0 || total > 1.1*n.Seconds:
			return "the parts of one connection's time"
		case len(flows) != 1 || flows[0].Records != 2*flows[0].Batches || flows[0].DecodedStoredBytes < 5000*flows[0].Batches:
			return "the writer's batches"
		case len(n.Topics) != 1 || n.Topics[0].Hottest != 1 || n.Topics[0].FlushMessages != 1 || len(nodes[0].Topics) > 0:
			return "the hot partition"
		case len(n.Followers) != 2 || n.Followers[0].ConfirmSeconds <= 0 || n.Followers[1].ConfirmSeconds > 1.1*p.FollowersSeconds:
			return "the followers"
		case !slices.ContainsFunc(n.Loops, func(l diagnosis.Loop) bool { return l.BusySeconds > 0 && l.BusiestClient == "writer" }):
			return "the writer's loop"
		case n.CPU.ProcessSeconds <= 0 || n.Disks[0].Syncs == 0:
			return "the CPU or the disk"
		}
		return ""
	})

	c.Node(3).Stop(t)
	awaitSample(t, c.Node(1).Broker, nil, func(nodes []diagnosis.Node) string {
		if nodes[2].State == diagnosis.Measured || nodes[2].OutOfSync != 2 {
			return "the stopped node"
		}
		if nodes[1].Produce != (diagnosis.ProduceTime{}) || len(nodes[1].Topics) > 0 {
			return "an idle leader"
		}
		return ""
	})
}

func TestSampleNamesTheColdReader(t *testing.T) {
	b := bt.Start(t, nil)
	var disk unix.Statfs_t
	if unix.Statfs(b.DataDir, &disk) != nil || disk.Type == unix.TMPFS_MAGIC {
		t.Skip("the data directory cannot leave the page cache")
	}
	topic := b.NewTopic(t, 1, nil)
	const records = 200
	writer := bt.Dial(t, b.Addr)
	for range records {
		writer.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 200_000)))
	}
	b.Stop(t)
	_ = filepath.WalkDir(b.DataDir, func(path string, _ fs.DirEntry, _ error) error {
		if f, err := os.Open(path); err == nil {
			defer f.Close()
			_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // If it fails, the sample shows that.
		}
		return nil
	})
	b.Restart(t)

	cold, next := dialAs(t, b, "cold"), int64(0)
	pace := time.Tick(100 * time.Millisecond) // The cold records must last for many windows.
	read := func() {
		<-pace
		cold.Fetch(topic, 0, next%records)
		next++
	}
	awaitSample(t, b, read, func(nodes []diagnosis.Node) string {
		flows := sampledClient(nodes[0], "cold").Flows
		if len(flows) != 1 || flows[0].ColdBytes == 0 || flows[0].ColdBytes > nodes[0].Disks[0].ColdReadBytes {
			return "the cold bytes"
		}
		return ""
	})
}

// throttleForLong returns once a client is muted for many minutes.
func throttleForLong(t *testing.T, b *bt.Broker, id string) {
	topic := b.NewTopic(t, 1, nil)
	bt.Dial(t, b.Addr).SetQuota(t, "client-id", id, "producer_byte_rate", 100)
	dialAs(t, b, id).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 100_000)))
}

func TestSampleHasAThrottleThatBeganBeforeIt(t *testing.T) {
	b := bt.Start(t, nil)
	wantGet(t, b, "/api/diagnosis?seconds=0", "400 .*from 1 to 60")
	throttleForLong(t, b, "greedy")
	awaitSample(t, b, nil, func(nodes []diagnosis.Node) string {
		held := sampledClient(nodes[0], "greedy").Throttles
		if len(held) != 1 || held[0].Seconds < nodes[0].Seconds/2 || held[0].Limit != 100 || held[0].User != nil || *held[0].Client != "greedy" {
			return "the quota"
		}
		return ""
	})
}

func TestPageShowsADiagnosisWithNamesAsText(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, nil)
	throttleForLong(t, b, "<img src=x>`rm`"+strings.Repeat("w", 80))

	browser.show("http://"+b.AdminAddr+"/#/diagnosis?seconds=2", 390, 800, "light")
	browser.await("the client's id", "document.querySelector('#findings')?.innerText.includes('<img src=x>')")
	browser.await("text that fits", "!document.querySelector('main img') && document.documentElement.scrollWidth <= 390")
	bt.Want(t, "a name as code", browser.eval("[...findings.querySelectorAll('code')].some((e) => e.innerText === 'rm')"), "false")
	browser.activate("Change the quota")
	browser.sees(`Each node applies these limits.*<img src=x>.*100 B/s`)
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}

// Each flow of the busiest topic is smaller than 2,000 others.
func TestTrafficSumsManySmallFlows(t *testing.T) {
	b := bt.Start(t, nil)
	const clients, topics = 250, 8
	request := func(topic bt.Topic, bytes int) *kmsg.ProduceRequest {
		return bt.ProduceRequest(9, 1, topic, bt.Part{Records: bt.BatchOf(strings.Repeat("x", bytes)).Encode()})
	}
	large := request(b.NewTopic(t, 1, nil), 300)
	for range topics - 1 {
		large.Topics = append(large.Topics, request(b.NewTopic(t, 1, nil), 300).Topics...)
	}
	busiest := b.NewTopic(t, 1, nil)

	c := bt.Dial(t, b.Addr)
	for i := range 2 * clients {
		c.ClientID = new(fmt.Sprint("client-", i))
		c.Request(request(busiest, 200), 9)
		if i < clients {
			c.Request(large, 9)
		}
	}

	var traffic admin.Traffic
	b.AdminJSON(t, "traffic", &traffic, "by", "topic")
	bt.Want(t, "the busiest topic", traffic.Rows[0].Topic, busiest.Name)
	b.AdminJSON(t, "traffic", &traffic, "by", "user")
	bt.Want(t, "users", traffic.Total, 1)
}

func TestSampleCountsRequestsByAPIAndError(t *testing.T) {
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "1000"})
	writer := dialAs(t, b, "writer")
	large := bt.BatchOf(strings.Repeat("x", 5000)).Encode()

	awaitSample(t, b, func() { writer.Produce(topic, 0, large) }, func(nodes []diagnosis.Node) string {
		c := sampledClient(nodes[0], "writer")
		switch {
		case len(c.Calls) != 1 || c.Calls[0].API != "Produce" || c.Calls[0].Seconds <= 0 || c.Calls[0].Prompt == 0:
			return "Produce requests that follow each other"
		case len(c.Refusals) != 1 || c.Refusals[0].Error != "MESSAGE_TOO_LARGE":
			return "their error"
		}
		return ""
	})
}

func TestSampleTellsARejoinFromADeployment(t *testing.T) {
	b := bt.StartForGroups(t)
	visit := func(m *bt.Member) {
		m.ID = ""
		m.JoinAlone(t)
		bt.Want(t, "the error of LeaveGroup", m.Leave(), bt.ErrNone)
	}
	slow := b.NewMember(t, "slow")
	for range 3 {
		visit(slow)
		visit(b.NewMember(t, "deployed"))
	}

	awaitSample(t, b, nil, func(nodes []diagnosis.Node) string {
		if r := nodes[0].Rejoins; len(r) != 1 || r[0].Group != "slow" || r[0].Count != 2 || !r[0].Left || r[0].PollSeconds != 30 {
			return "just two rejoins of the group slow"
		}
		return ""
	})
	slow.NetConn.Close()
	awaitSample(t, b, nil, func(nodes []diagnosis.Node) string {
		if len(nodes[0].Rejoins) > 0 {
			return "the end of the consumer"
		}
		return ""
	})
}
