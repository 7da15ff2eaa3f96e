package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/remote"
	bt "millrace/test/brokertest"
)

// commandsAt returns a function that runs a command against a broker, and checks its exit code and that its output contains a
// text. Runs of spaces count as one.
func commandsAt(t *testing.T, address string) func(code int, wants, command string) string {
	return func(code int, wants, command string) string {
		t.Helper()
		in, command, piped := strings.Cut(command, "|")
		if !piped {
			in, command = "", in
		}
		got, out, errOut := run(t, in, append(strings.Fields(command), "--broker", address, "--timeout", bt.Patience.String())...)
		if got != code || !strings.Contains(strings.Join(strings.Fields(out+errOut), " "), wants) {
			t.Fatalf("%s: code %d, out %q, err %q; want %d and %q", command, got, out, errOut, code, wants)
		}
		return out
	}
}

func TestGroupListDoesNotWaitForEachQueue(t *testing.T) {
	bt.Long(t)
	const queues = 30
	c := bt.StartCluster(t, 3, "broker.session.timeout.ms=120000")
	coordinator := c.Controller(t, c.Nodes[0])
	leader := c.Others(coordinator)[0]
	topic := c.NewTopic(t, nil, []int32{leader.ID})
	f := commandsAt(t, coordinator.Addr)
	for i := range queues {
		f(0, "", fmt.Sprintf("group reset-offsets q%d --share --topic %s --to-earliest --execute", i, topic.Name))
	}

	leader.Pause(t)
	defer leader.Resume(t)
	began := time.Now()
	code, out, errOut := run(t, "", "group", "list", "--broker", coordinator.Addr, "--timeout", "5s")
	if took := time.Since(began); code != 0 || strings.Count(out, "Empty") != queues || took > 20*time.Second {
		t.Errorf("code %d after %v: %s%s", code, took, out, errOut)
	}
}

func TestQueueFromTheCommandLine(t *testing.T) {
	bt.Long(t)
	b := serve(t, t.TempDir(), "--set", "group.initial.rebalance.delay.ms=0")
	defer b.end(syscall.SIGTERM)
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "a\nb\n|produce jobs")
	bt.Want(t, "a new group", f(0, "is new", "consume jobs --share late"), "")
	f(0, "jobs 0 - 1 -", "group reset-offsets workers --share --topic jobs --to-offset 1 --execute")
	f(0, "late Empty share share", "group list --type share")
	f(0, "workers Empty share share", "group list --type share")
	bt.Want(t, "accepted", f(0, "", "consume jobs --share workers --count 1"), "b\n")
	f(0, "", "c\n|produce jobs") // one by one, or the client might fetch the next record before it ends, which counts as a delivery
	for range 2 {
		bt.Want(t, "released", f(0, "", "consume jobs --share workers --count 1 --acknowledge release"), "c\n")
	}
	f(0, "", "d\n|produce jobs")
	f(0, "workers jobs 0 2 4 2 0 1 0 2 - - -", "group describe workers")
	f(0, "millrace: the oldest unfinished record of group workers in jobs:0 was delivered 2 times: "+
		"millrace consume jobs --partition 0 --from 2 --count 1", "group describe workers")
	f(0, "workers 1 share simple Empty", "group describe workers --state")

	f(0, "", "config set group workers errors.deadletterqueue.topic.name=dlq.jobs errors.deadletterqueue.copy.record.enable=true")
	bt.Want(t, "rejected", len(f(0, "share group workers: dead letters wait: topic dlq.jobs does not exist",
		"consume jobs --share workers --acknowledge reject")), len("c\nd\n"))
	doctor := func(wants string) {
		t.Helper()
		bt.Eventually(t, "doctor says "+wants, func() bool {
			_, out, _ := run(t, "", "doctor", "--data-dir", t.TempDir(), "--json", "--broker", b.address)
			return strings.Contains(out, wants)
		})
	}
	doctor("group workers has 2 dead letters waiting")
	f(0, "topic dlq.jobs does not exist", "group describe workers")
	f(0, "", "topic create dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true")
	f(0, "", "consume dlq.jobs --follow --count 2")
	doctor("2 share groups, no dead letter waits")

	f(0, "", "group reset-offsets workers --all-topics --to-earliest --execute")
	bt.Want(t, "after the reset", f(0, "", "consume jobs --share workers"), "a\nb\nc\nd\n")
	f(0, "jobs 0 4 3 -1", "group reset-offsets workers --all-topics --shift-by -1")
	f(2, "whole topics", "group delete-offsets workers --topic jobs:0")
	f(0, "deleted workers jobs", "group delete-offsets workers --topic jobs")
	f(1, "has no offsets in topic jobs", "group delete-offsets workers --topic jobs")
	f(0, "deleted workers", "group delete workers")
	f(1, "there is no such group", "group describe workers")

	for _, protocol := range []string{"classic", "consumer"} {
		f(1, "is a share group: read it with --share", "consume jobs --group late --group-protocol "+protocol)
	}
	f(1, "INVALID_GROUP_ID", `group reset-offsets \x09 --share --topic jobs --to-offset 1 --execute`)
	f(1, "get accepted and rejected records again; --force", "topic delete jobs __share_group_state")
	f(0, "deleted", "topic delete __share_group_state --force")

	f(0, "", "consume jobs --group plain")
	f(1, "is a classic group", "consume jobs --share plain")
	f(1, "is a classic group", "group reset-offsets plain --share --all-topics --to-latest")
	f(0, "plain jobs 0 4 4 0 - - - -", "group describe late plain")
	f(0, "GROUP TOPIC PARTITION START", "group describe late plain")
}

func TestDescribeShowsTheBacklogBeforeTheFirstFetch(t *testing.T) {
	b := serve(t, t.TempDir())
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "a\nb\n|produce jobs")
	f(0, "", "config set group q share.auto.offset.reset=earliest")
	m := &bt.ShareMember{Conn: bt.Dial(t, b.address), Group: "q", ID: "m", Topics: []string{"jobs"}}
	bt.Want(t, "what Kafka's tools are told", m.Join().ShareOffset("q", "jobs", 0), "start -1 lag -1")
	f(0, "q jobs 0 0 2 2 0 0 0 -", "group describe q")
}

func TestFailedDescribeIsNotTakenForAMissingGroup(t *testing.T) {
	b := serve(t, t.TempDir())
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	bt.Want(t, "client", err, nil)
	defer client.Close()
	adm, lost := (&remote.Flags{Timeout: bt.Patience}).Session(client), errors.New("connection lost")
	bt.Want(t, "an API that the broker has", undescribed(t.Context(), adm, kmsg.ShareGroupDescribe, lost), lost)
	bt.Want(t, "one that it lacks", undescribed(t.Context(), adm, kmsg.ReadShareGroupState, lost), error(kerr.GroupIDNotFound))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := viewShareGroup(ended, adm, "q"); err == nil || errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("after an interrupt: %v", err)
	}
}

func TestConsumeShareRefuses(t *testing.T) {
	f := commandsAt(t, "127.0.0.1:1") // it does not get that far
	f(2, "give --share", "consume jobs --acknowledge reject")
	f(2, "must be accept", "consume jobs --share q --acknowledge renew")
	f(2, "reach the delivery limit", "consume jobs --share q --acknowledge release --follow")
	f(2, "is empty", "consume jobs --share=")
	for _, flag := range []string{"--group g", "--partition 0", "--from start", "--read-committed"} {
		f(2, "cannot be given with --share", "consume jobs --share q "+flag)
	}
}

func TestGroupCommandsTakeStreamsGroups(t *testing.T) {
	var args []string
	for name, value := range bt.StreamsSettings() {
		args = append(args, "--set", name+"="+value)
	}
	b := serve(t, t.TempDir(), args...)
	defer b.end(syscall.SIGTERM)
	f := commandsAt(t, b.address)
	thread := bt.Dial(t, b.address).NewThread("count", "words")
	thread.Beat()
	const status = "MISSING_SOURCE_TOPICS: Source topics words are missing."
	f(0, "group count is NotReady: "+status, "group describe count")
	f(0, "group count is NotReady: "+status, "group describe count --state")
	f(0, status, "group describe count --json")
	f(0, "", "topic create words --partitions 2")
	f(0, "", "a\nb\n|produce words --partition 0")
	bt.SettleThreads("2 active, 0 standby", thread)
	bt.Want(t, "commit", thread.Commit(bt.Topic{Name: "words"}, 1), bt.ErrNone)
	f(0, "count Stable streams", "group list --type streams")
	f(0, "count words 0 1 2 1 "+thread.ID, "group describe count")
	f(0, "words:0,words:1 "+thread.ID+" 0_0,0_1 -", "group describe count --members")
	f(1, "it has members", "group reset-offsets count --all-topics --to-earliest --execute")
	f(0, "words,0,1", "group reset-offsets count --all-topics --to-current --export")
	f(1, "it has members", "group reset-offsets count --all-topics --to-current --export --execute")
	f(1, "is a streams group with members", "consume words --group count")
	thread.Leave()
	f(0, "", "group reset-offsets count --all-topics --to-earliest --execute")
	f(0, "count words 0 0 2 2 -", "group describe count")
	f(0, "count 1 streams sticky Empty", "group describe count --state")
	f(0, "deleted count", "group delete count")
}
