package cli

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/kafka/coordinator"
	bt "millrace/test/brokertest"
)

// decode runs a command with --json.
func (o operator) decode(into any, args ...string) {
	o.Helper()
	code, out, errOut := run(o.T, "", append(append(args, "--json", "--timeout", "2m"), o.flags...)...)
	if err := json.Unmarshal([]byte(out), into); code != 0 || err != nil {
		o.Fatalf("%q: code %d, output %q and %q", args, code, out, errOut)
	}
}

// awaitExpiry waits until the only group's EXPIRES lies between two times.
func (o operator) awaitExpiry(least, most time.Duration) {
	o.Helper()
	bt.Eventually(o, fmt.Sprintf("unread records expire in %v to %v", least, most), func() bool {
		time.Sleep(100 * time.Millisecond)
		var groups []listedGroup
		o.decode(&groups, "group", "list")
		in := groups[0].ExpiresInSeconds
		return in != nil && least.Seconds() <= *in && *in <= most.Seconds()
	})
}

// noise returns a value that does not compress.
func noise(random *rand.Rand, bytes int) []byte {
	value := make([]byte, bytes)
	for i := range value {
		value[i] = byte(random.Uint32())
	}
	return value
}

func TestStoppedGroupLosesThePartitionsInWhichItHasNoOffset(t *testing.T) {
	b := bt.Start(t, nil)
	o, topic, c := operator{t, []string{"--broker", b.Addr}}, b.CreateTopic(t, "orders", 3, nil), bt.Dial(t, b.Addr)
	for p := range int32(3) {
		c.MustProduce(topic, p, bt.Numbered(0, 1000))
	}
	o.want(0, "", "group", "reset-offsets", "billing", "--topic", "orders:0", "--to-latest", "--execute")

	const loss = "Group billing has not read 2000 of them, counting all 2000 in partitions where it has no offset."
	o.await(loss, "topic", "alter", "orders", "-c", "retention.ms=1ms", "--dry-run")
	o.want(0, loss, "topic", "delete-records", "orders", "--before", "end", "--dry-run")
	o.await(`"lag": 2000`, "group", "list", "--json")
	o.awaitExpiry(6*24*time.Hour, 8*24*time.Hour)
	bt.Want(t, "the rows that lag", strings.Count(o.want(0, "", "group", "describe", "billing"), "-        1000  1000"), 2)

	var described []groupDescription
	o.decode(&described, "group", "describe", "billing")
	bt.Want(t, "the partitions that the group reads", len(described[0].Partitions), 1)
	bt.Want(t, "the partitions without an offset", len(described[0].WithoutOffset), 2)
	bt.Want(t, "the records of one", described[0].WithoutOffset[0].Records, 1000)
}

func TestDryRunNamesAGroupThatHasYetToCommit(t *testing.T) {
	b := bt.StartForConsumers(t)
	o, topic := operator{t, []string{"--broker", b.Addr}}, b.CreateTopic(t, "orders", 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
	member := b.NewConsumer(t, "billing", "orders")
	member.Join()
	bt.Settle(t, 1, member)
	o.want(0, "Group billing has not read 10 of them", "topic", "delete-records", "orders", "--before", "end", "--dry-run")
}

func TestDryRunBoundsWhatCompactionRemoves(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "50"})
	o, topic, c := operator{t, []string{"--broker", b.Addr}}, b.CreateTopic(t, "orders", 1, nil), bt.Dial(t, b.Addr)
	for range 20 {
		c.MustProduce(topic, 0, bt.Numbered(0, 100))
	}
	o.want(0, "", "group", "reset-offsets", "billing", "--topic", "orders", "--to-offset", "500", "--execute")
	f := func(change string) {
		t.Helper()
		out := o.want(0, "This deletes at most 2000 records", "topic", "alter", "orders", "-c", change, "--dry-run")
		if !strings.Contains(out, "2000 are left to compaction") || !strings.Contains(out, "Group billing has not read 1500 of them.") {
			t.Errorf("%s: %s", change, out)
		}
		o.want(0, "altered", "topic", "alter", "orders", "-c", change)
	}
	f("cleanup.policy=compact")
	f("max.compaction.lag.ms=1ms")
	bt.Eventually(t, "one record of each key stays", func() bool { return len(c.Records(topic, 0, 0)) == 100 })
}

func TestDryRunNamesTheGroupsWhoseRecordsExpireSooner(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "1000"})
	o, topic, c := operator{t, []string{"--broker", b.Addr}}, b.CreateTopic(t, "orders", 1, nil), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(bt.Now()-55*60_000, "a", "b", "c")...))
	o.want(0, "", "group", "reset-offsets", "billing", "--topic", "orders", "--to-offset", "1", "--execute")
	o.want(0, "", "group", "reset-offsets", "audit", "--topic", "orders", "--to-latest", "--execute")

	var p coordinator.Preview
	o.decode(&p, "topic", "alter", "orders", "-c", "retention.ms=1h", "--dry-run")
	if len(p.Expiring) != 1 || p.Expiring[0].Group != "billing" || p.Expiring[0].Seconds < 180 || p.Expiring[0].Seconds > 301 {
		t.Errorf("want billing in five minutes, got %+v", p.Expiring)
	}
	o.want(0, "no record of orders now.\nGroup billing may lose records in ", "topic", "alter", "orders", "-c", "retention.ms=1h", "--dry-run")
	o.want(0, "no record of orders now.\nnothing", "topic", "alter", "orders", "-c", "retention.ms=8d", "--dry-run")
}

func TestExpiresFollowsALoweredLimitOfBytes(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "180000", "group.initial.rebalance.delay.ms": "0"})
	o, topic, c := operator{t, []string{"--broker", b.Addr}}, b.CreateTopic(t, "orders", 1, nil), bt.Dial(t, b.Addr)
	random := rand.New(rand.NewPCG(1, 1))
	for range 12 {
		c.MustProduce(topic, 0, bt.NewBatch(bt.Record{Value: noise(random, 500_000), Timestamp: bt.Now()}))
	}
	member := b.NewMember(t, "billing", "orders")
	member.JoinAlone(t)
	bt.RequireCode(t, "commit", member.Commit(8, topic, 1, nil), 0)
	member.Leave()

	o.awaitExpiry(6*24*time.Hour, 15*24*time.Hour)
	o.want(0, "altered", "topic", "alter", "orders", "-c", "retention.bytes=2MB")
	o.awaitExpiry(0, 3*time.Minute)
}

func TestResetThatWasPlannedBeforeADeletionGoesToTheNewStart(t *testing.T) {
	o := hourlyOrders(t, bt.Start(t, nil).Addr)
	plan := filepath.Join(t.TempDir(), "plan.csv")
	bt.Want(t, "write", os.WriteFile(plan, []byte("orders,0,0\n"), 0o600), nil)
	o.want(0, "START", "topic", "delete-records", "orders", "-p", "0", "--before", "7")
	o.want(0, "0 is outside of the log, 7 to 10", "group", "reset-offsets", "billing", "--from-file", plan, "--execute")
	o.want(0, "v7\nv8\nv9\n", "consume", "orders", "--group", "billing")
}

func TestPreviewObeysTheTimeout(t *testing.T) {
	c := bt.StartCluster(t, 3, "broker.session.timeout.ms=60000")
	controller := c.Controller(t, c.Nodes[0])
	leader := c.Others(controller)[0]
	topic := c.NewTopic(t, nil, []int32{leader.ID})
	args := []string{"topic", "alter", topic.Name, "-c", "retention.ms=1h", "--dry-run", "--broker", controller.Addr}
	operator{T: t}.await("deletes no record", args...)

	leader.Pause(t)
	defer leader.Resume(t)
	began := time.Now()
	code, out, errOut := run(t, "", append(args, "--timeout", "2s")...)
	if took := time.Since(began); code != 1 || out != "" || took > 8*time.Second {
		t.Errorf("after %v the dry run has code %d, and prints %q and %q", took, code, out, errOut)
	}
}

func TestIncompletePreviewGivesNoAllClear(t *testing.T) {
	for _, records := range []int64{0, 5} {
		var out strings.Builder
		writePreview(&out, &coordinator.Preview{Topic: "orders", Removed: coordinator.Removed{Records: records}})
		text := out.String()
		if !strings.Contains(text, "Not all was examined") || strings.Contains(text, "no record") || strings.Contains(text, "No group") {
			t.Errorf("with %d records: %s", records, text)
		}
	}
}
