package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/internal/escape"
	bt "millrace/test/brokertest"
)

// operator runs commands against one broker.
type operator struct {
	*testing.T
	flags []string
}

func (o operator) run(args ...string) (int, string) {
	code, out, errOut := run(o.T, "", slices.Concat(args, o.flags, []string{"--timeout", "2m"})...)
	return code, out + errOut
}

func (o operator) want(wantCode int, want string, args ...string) string {
	o.Helper()
	code, out := o.run(args...)
	if code != wantCode || !strings.Contains(out, want) {
		o.Fatalf("%q: code %d, output %q; want %d and %q", args, code, out, wantCode, want)
	}
	return out
}

func (o operator) await(want string, args ...string) (out string) {
	o.Helper()
	bt.Eventually(o, fmt.Sprintf("%q says %q", args, want), func() bool {
		_, out = o.run(args...)
		return strings.Contains(out, want)
	})
	return out
}

func (o operator) listed(want string, filters ...string) {
	o.Helper()
	var list []transactionView
	if err := json.Unmarshal([]byte(o.want(0, "[", append([]string{"transaction", "list", "--json"}, filters...)...)), &list); err != nil {
		o.Fatal(err)
	}
	var ids []string
	for _, t := range list {
		ids = append(ids, t.ID)
	}
	bt.Want(o.T, fmt.Sprint("ids with ", filters), strings.Join(ids, ","), want)
}

// paste runs the command that out advises, as a shell would split it.
func (o operator) paste(out, want string) {
	o.Helper()
	_, line, _ := strings.Cut(out, "millrace transaction abort ")
	line, _, _ = strings.Cut(line, "\n")
	words, err := exec.Command("sh", "-c", `printf '%s\n' `+line).Output()
	if err != nil || !strings.Contains(line, "--broker") {
		o.Fatalf("the advice in %q: %v", out, err)
	}
	operator{T: o.T}.want(0, want, append([]string{"transaction", "abort"}, strings.Split(strings.TrimSpace(string(words)), "\n")...)...)
}

func transactional(t *testing.T, address, id string) *kgo.Client {
	return transactionalAs(t, remote.Flags{Brokers: []string{address}}, id)
}

func transactionalAs(t *testing.T, flags remote.Flags, id string) *kgo.Client {
	flags.Timeout = 2 * time.Minute
	c, err := flags.Client(t.Context(), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func begin(c *kgo.Client, topic, value string, partitions ...int32) error {
	var records []*kgo.Record
	for _, p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)})
	}
	if err := c.BeginTransaction(); err != nil {
		return err
	}
	return c.ProduceSync(context.Background(), records...).FirstErr()
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTransactionUsage(t *testing.T) {
	o := operator{t, []string{"--broker", ":x"}}
	o.want(2, "must be one of Empty, Ongoing", "transaction", "list", "--state", "open")
	o.want(2, "is not a regular expression", "txn", "ls", "--pattern", "*")
	o.want(2, "must be 0 or more", "transactions", "list", "--older-than", "-1s")
	o.want(2, "use --older-than", "transaction", "list", "--duration-filter", "5")
	o.want(2, "name a transactional id", "transaction", "describe")
	o.want(2, "--partition needs one topic", "transaction", "find-hanging", "--partition", "1")
	o.want(2, "name a transactional id, or give", "transaction", "abort", "--topic", "a", "--partition", "0")
	o.want(2, "name a transactional id, or give", "transaction", "abort", "")
	o.want(2, "two ways to name", "transaction", "abort", "a", "--start-offset", "0")
	o.want(2, "neither read_committed nor read_uncommitted", "consume", "a", "--isolation-level", "serializable")
	o.want(2, "contradicts", "consume", "a", "--isolation-level", "read_uncommitted", "--read-committed")
}

func TestLiveTransactionIsShownAndAbortedWhole(t *testing.T) {
	bt.Long(t)
	t.Run("one broker", func(t *testing.T) {
		b := bt.Start(t, nil)
		testLiveTransaction(operator{t, []string{"--broker", b.Addr}}, b.Addr)
	})
	t.Run("three nodes", func(t *testing.T) {
		c := bt.StartCluster(t, 3)
		address := c.Others(c.Controller(t, c.Nodes[0]))[0].Addr
		testLiveTransaction(operator{t, []string{"--broker", address}}, address)
	})
}

func testLiveTransaction(o operator, address string) {
	const id = "-it's $open\x1b"
	t, shown := o.T, escape.Label(id)
	o.want(0, "", "topic", "create", "orders", "--partitions", "3")
	done, open := transactional(t, address, "done"), transactional(t, address, id)
	mustSucceed(t, begin(done, "orders", "kept", 0))
	mustSucceed(t, done.EndTransaction(t.Context(), kgo.TryCommit))
	o.await("CompleteCommit", "transaction", "describe", "done")
	o.want(0, "", "consume", "orders", "--group", "billing", "--group-protocol", "consumer")
	mustSucceed(t, begin(open, "orders", "pending", 0, 2))

	o.listed(id + ",done")
	o.listed(id, "--state", "ongoing")
	o.listed("done", "--pattern", "d.*")
	o.listed("", "--pattern", "don")
	o.listed("", "--older-than", "1h")
	producer, _, _ := done.ProducerID(t.Context())
	o.listed("done", "--producer-id", fmt.Sprint(producer))
	o.want(0, "  orders:0,2\n", "transaction", "describe", "--transactional-id", shown)
	o.want(0, "no hanging transaction in 3 partitions", "transaction", "find-hanging", "orders")
	o.await("transactions: 1 open, none hanging", "doctor", "--data-dir", t.TempDir())
	o.want(1, "has no partition 7", "transaction", "find-hanging", "orders", "-p", "7")
	o.want(1, "would break its atomicity", "transaction", "abort", "--topic", "orders", "--partition", "0", "--start-offset", "2")
	o.want(1, "the oldest starts at 2", "transaction", "abort", "--topic", "orders", "--partition", "0", "--start-offset", "0")
	o.want(1, "nothing is open (CompleteCommit)", "transaction", "abort", "done")
	o.want(1, "there is no such transactional id", "transaction", "abort", "typo")
	o.listed(id + ",done")

	o.want(0, "pending", "consume", "orders", "--isolation-level", "read_uncommitted")
	for _, spelling := range []string{"--read-committed", "--isolation-level=READ-COMMITTED",
		"--isolation=committed", "--isolation.level=read_committed"} {
		bt.Want(t, spelling, o.want(0, "", "consume", "orders", "--quiet", spelling), "kept\n"+heldBack("orders:0,2"))
	}
	o.await("orders:0 are held up by transaction "+shown, "group", "describe", "billing")
	o.listed(id, "--older-than", "500ms")
	o.want(0, `"last_stable_offset": 2`, "group", "describe", "billing", "--json")
	o.paste(o.want(0, "orders:0 are held up by transaction "+shown, "group", "describe", "billing"),
		"in 2 partitions, and fenced its producer")
	if open.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the aborted transaction could commit")
	}
	mustSucceed(t, begin(done, "orders", "later", 2))
	mustSucceed(t, done.EndTransaction(t.Context(), kgo.TryCommit))
	bt.Want(t, "after the abort", o.await("later", "consume", "orders", "-p", "2", "--read-committed"), "later\n")
}

func TestFindHangingSparesTransactionsThatAreEnding(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, nil)
	o, topic := operator{t, []string{"--broker", b.Addr}}, b.NewTopic(t, 2, nil)
	busy, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 3)
	for i := range cap(ended) {
		c := transactional(t, b.Addr, fmt.Sprint("busy", i))
		go func() {
			var err error
			for err == nil && busy.Err() == nil {
				err = begin(c, topic.Name, "v", 0, 1)
				if err == nil {
					err = c.EndTransaction(context.Background(), i > 0)
				}
			}
			ended <- err
		}()
	}
	o.await("busy2", "transaction", "list")
	for range 50 {
		o.want(0, "no hanging transaction", "transaction", "find-hanging")
	}
	stop()
	for range cap(ended) {
		mustSucceed(t, <-ended)
	}
}

func TestHangingTransactionIsFoundAndAborted(t *testing.T) {
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	b.HangTransaction(t, topic)
	o := operator{t, []string{"--broker", b.Addr}}
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("behind"))
	o.want(0, heldBack(topic.Name+":0"), "consume", topic.Name)
	o.want(1, `"hanging": true`, "transaction", "find-hanging", "--json")
	_, out := operator{T: t}.run("doctor", "--data-dir", b.DataDir) // its exit code is the host's
	want := "only then: millrace transaction abort --topic " + topic.Name + " --partition 0 --start-offset 0 --broker " + b.Addr
	if !strings.Contains(out, want) {
		t.Errorf("doctor does not say %q:\n%s", want, out)
	}
	o.paste(o.want(1, topic.Name, "transaction", "find-hanging"), "aborted the transaction of producer")
	o.want(0, "no hanging transaction", "transaction", "find-hanging")
	bt.Want(t, "after the abort", o.want(0, "", "consume", topic.Name, "--read-committed"), "behind\n")
}

func heldBack(partitions string) string {
	return "millrace: an open transaction ends the read of " + partitions +
		"; `millrace transaction list` shows it, and --isolation-level read_uncommitted reads past it\n"
}

func TestConsumePrintsOnlyCommittedRecordsByDefault(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	topic, conn := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	o := operator{t, []string{"--broker", b.Addr}}
	f := func(want string, flags ...string) {
		t.Helper()
		bt.Want(t, fmt.Sprint(flags), o.want(0, "", append([]string{"consume", topic.Name}, flags...)...), want)
	}
	aborted, open := conn.NewTransactor(topic), conn.NewTransactor(topic)
	bt.Want(t, "codes", aborted.Produce(12, "aborted")|aborted.End(5, false), bt.ErrNone)
	aborted.AwaitState("CompleteAbort")
	conn.MustProduce(topic, 0, bt.BatchOf("plain"))
	f("plain\n")

	bt.Want(t, "codes", open.Init(900_000)|open.Produce(12, "open"), bt.ErrNone)
	conn.MustProduce(topic, 0, bt.BatchOf("behind"))
	note := heldBack(topic.Name + ":0")
	f("plain\n" + note)
	f("plain\n"+note, "--group", "g")
	f(note, "--from", "3")
	f("plain\n", "--count", "1")
	f("aborted\nplain\nopen\nbehind\n", "--isolation-level", "read_uncommitted")
	o.want(0, "an open transaction holds up", "consume", topic.Name, "--follow", "--count", "1")
	o.want(0, "an open transaction ends the read of", "consume", topic.Name, "--from", "4")
	o.want(1, "has offsets 0 to 5, not 6", "consume", topic.Name, "--from", "6")
}

// The last stable offset lies between aborted records and their marker, so no record shows that the end is reached.
func TestConsumeEndsAfterAbortedRecords(t *testing.T) {
	b := bt.Start(t, nil)
	topic, conn := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	aborted, open := conn.NewTransactor(topic), conn.NewTransactor(topic)
	bt.Want(t, "codes", aborted.Produce(12, "aborted")|open.Produce(12, "open")|aborted.End(5, false), bt.ErrNone)
	aborted.AwaitState("CompleteAbort")
	o := operator{t, []string{"--broker", b.Addr}}
	bt.Want(t, "output", o.want(0, "", "consume", topic.Name, "--read-committed", "--quiet"), heldBack(topic.Name+":0"))
	open.AwaitState("Ongoing")
}

// A list leaves out the ids that a user may not describe, which must not make their transactions look hanging.
func TestHiddenTransactionIsNotTakenForHanging(t *testing.T) {
	bt.Long(t)
	s := newSecured(t)
	defer s.serve().end(syscall.SIGTERM)
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=secret")
	s.want(0, "", "secret\n", "user create anna @admin")
	s.want(0, "", "", "topic create orders --partitions 1 @admin")
	s.want(0, "", "", "acl allow --user anna --topic orders --operation read @admin")
	s.want(0, "", "", "acl allow --user anna --cluster --operation alter @admin")
	mustSucceed(t, begin(transactionalAs(t, remote.Flags{ConfigFile: s.dir + "/admin.properties"}, "billing"), "orders", "pending", 0))
	const byHand = "transaction abort --topic orders --partition 0 --start-offset 0 @anna"
	s.want(1, "may not describe all transactional ids", "", "transaction find-hanging @anna")
	s.want(1, "may not describe all transactional ids", "", byHand)
	s.want(1, "acl allow", "", "transaction describe billing @anna")
	s.want(0, "an open transaction ends the read of orders:0", "", "consume orders @anna")
	operator{T: t}.await("transactions: 1 open", "doctor", "--data-dir", s.dir+"/data")
	s.want(0, "", "", "acl allow --user anna --transactional-id * --operation describe @admin")
	s.want(0, "no hanging transaction", "", "transaction find-hanging @anna")
	s.want(1, "would break its atomicity.*--client-config", "", byHand)
	s.want(1, "transaction billing: .*acl allow", "", "transaction abort billing @anna")
	s.want(0, "aborted transaction billing", "", "transaction abort billing @admin")
}

func TestDoctorWarnsOfOldTransactions(t *testing.T) {
	var scan transactionScan
	for i, age := range []int64{1000, 400_000} {
		at := topicPartition{"orders", int32(i)}
		scan.open = append(scan.open, openTransaction{topicPartition: at, ProducerID: int64(i),
			Transaction: &transactionView{ID: fmt.Sprint("job ", i), State: "Ongoing", TimeoutMillis: 900_000,
				AgeMillis: &age, Partitions: []topicPartition{at}}})
	}
	want := doctor.Finding{Check: "transactions", Level: doctor.Warning, Found: "transaction job 1, open for 6m40s of its timeout of 15m0s",
		Says:   "it holds up the read_committed consumers and MQTT subscribers of orders:1",
		Repair: "millrace transaction abort --transactional-id 'job 1'"}
	if found := transactionFindings(&remote.Flags{}, scan); !slices.Equal(found, []doctor.Finding{want}) {
		t.Errorf("%+v", found)
	}
}

func TestGroupOfConsumeCommitsPastMarkers(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	topic, conn := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	x := conn.NewTransactor(topic)
	bt.Want(t, "codes", x.Produce(12, "committed")|x.End(5, true)|x.Produce(12, "aborted")|x.End(5, false), bt.ErrNone)
	x.AwaitState("CompleteAbort")
	operator{t, []string{"--broker", b.Addr}}.want(0, "committed", "consume", topic.Name, "--read-committed", "--group", "g")
	bt.Want(t, "offset", conn.Committed("g", topic).Offset, 4)
}

// The user is shown all groups and may read the topic, but may describe neither a group nor a transactional id.
func TestListingGroupsAndConsumingCauseNoDenial(t *testing.T) {
	bt.Long(t)
	s := newSecured(t)
	defer s.serve("--set", "millrace.audit.log="+s.dir+"/audit.log").end(syscall.SIGTERM)
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=secret")
	s.want(0, "", "secret\n", "user create anna @admin")
	s.want(0, "", "", "topic create orders --partitions 1 @admin")
	s.want(0, "", "", "acl allow --user anna --topic orders --operation read @admin")
	s.want(0, "", "", "acl allow --user anna --cluster --operation describe @admin")
	s.want(0, "", "", "group reset-offsets workers --share --topic orders --to-offset 0 --execute @admin")
	mustSucceed(t, begin(transactionalAs(t, remote.Flags{ConfigFile: s.dir + "/admin.properties"}, "billing"), "orders", "pending", 0))

	s.want(0, "workers", "", "group list @anna")
	s.want(0, "open transaction", "", "consume orders --read-committed @anna")
	s.want(1, "", "", "topic create refused @anna")
	bt.Eventually(t, "the last denial is audited", func() bool { return strings.Contains(s.read("audit.log"), "refused") })
	for line := range strings.Lines(s.read("audit.log")) {
		if strings.Contains(line, "anna") && (strings.Contains(line, "workers") || strings.Contains(line, "probe")) {
			t.Error(line)
		}
	}
}
