package cli

import (
	"context"
	"strings"
	"sync"
	"testing"

	"millrace/cmd/cli/base"
	bt "millrace/test/brokertest"
)

// backgroundConsume collects the output of a consume that runs in the background.
type backgroundConsume struct {
	t       *testing.T
	mu      sync.Mutex
	printed strings.Builder
}

func startConsume(t *testing.T, address, args string) *backgroundConsume {
	c := &backgroundConsume{t: t}
	ctx, cancel := context.WithCancel(t.Context())
	a := &base.App{Args: strings.Fields("consume " + args + " --broker " + address + " --timeout " + bt.Patience.String()),
		Out: c, Err: c, Context: ctx}
	var running sync.WaitGroup
	running.Go(func() { Run(a) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
		t.Logf("consume %s: %s", args, &c.printed)
	})
	return c
}

func (c *backgroundConsume) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.printed.Write(p)
}

func (c *backgroundConsume) await(text string) {
	c.t.Helper()
	bt.Eventually(c.t, "consume prints "+text, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return strings.Contains(c.printed.String(), text)
	})
}

func TestReleaseUsesOneDelivery(t *testing.T) {
	bt.Long(t)
	b := serve(t, t.TempDir())
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 2")
	f(0, "", "a\nb\n|produce jobs --partition 0")
	f(0, "", "c\n|produce jobs --partition 1")
	f(0, "", "config set group q share.auto.offset.reset=earliest")
	bt.Want(t, "released", len(f(0, "got 3 records back", "consume jobs --share q --acknowledge release")), len("a\nb\nc\n"))
	out := f(0, "", "consume jobs --share q --format json")
	bt.Want(t, "second deliveries", strings.Count(out, `"delivery_count":2`), 3)
	f(0, "", out+"|produce jobs --format json")
	bt.Want(t, "counts without --share", strings.Count(f(0, "", "consume jobs --format json"), "delivery_count"), 0)
}

func TestConsumeTellsOfRecordsInBackoff(t *testing.T) {
	bt.Long(t)
	b := serve(t, t.TempDir())
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "a\n|produce jobs")
	f(0, "", "config set group q share.auto.offset.reset=earliest millrace.share.retry.backoff.ms=3600000")
	f(0, "", "consume jobs --share q --acknowledge release")
	c := startConsume(t, b.address, "jobs --share q")
	c.await("has 1 record awaiting a retry")
}

func TestFollowTellsOfLettersThatWait(t *testing.T) {
	bt.Long(t)
	b := serve(t, t.TempDir())
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "a\n|produce jobs")
	f(0, "", "config set group q share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dead")
	startConsume(t, b.address, "jobs --share q --follow --acknowledge reject").await("dead letters wait: the name dead")
}

func TestShareStateIsProtectedOnceItExists(t *testing.T) {
	f := commandsAt(t, serve(t, t.TempDir()).address)
	f(0, "absent", "topic delete __share_group_state --if-exists")
	f(0, "", "topic create __share_group_state")
	f(1, "--force", "topic delete __share_group_state")
}

func TestFollowEndsWhenItsTopicIsCreatedAgain(t *testing.T) {
	bt.Long(t)
	b := serve(t, t.TempDir(), "--set", "group.initial.rebalance.delay.ms=0", "--set", "auto.create.topics.enable=false")
	f := commandsAt(t, b.address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "first\n|produce jobs")
	f(0, "", "config set group q share.auto.offset.reset=earliest")
	var readers []*backgroundConsume
	for _, how := range []string{"", "--group g", "--share q"} {
		readers = append(readers, startConsume(t, b.address, "jobs --follow "+how))
	}
	for _, c := range readers {
		c.await("first")
	}
	bt.Eventually(t, "both groups have finished the record", func() bool {
		return strings.Count(f(0, "", "group describe g q --json"), `"lag": 0`) == 2
	})
	f(0, "", "topic delete jobs")
	f(0, "", "topic create jobs --partitions 1")
	for _, c := range readers {
		c.await("topic jobs was deleted and created again")
	}
}

func TestConfigSetWarnsOfDeadLetterTopics(t *testing.T) {
	b := serve(t, t.TempDir())
	f := commandsAt(t, b.address)
	const set = "config set group q errors.deadletterqueue.topic.name="
	f(0, "will wait: the name dead does not begin with dlq.", set+"dead")
	f(0, "will wait: topic dlq.q does not exist", set+"dlq.q --dry-run")
	f(0, "", "topic create dlq.q --config cleanup.policy=compact")
	f(0, "set errors.deadletterqueue.group.enable=true on it", set+"dlq.q")
	f(0, "", "config set topic dlq.q errors.deadletterqueue.group.enable=true")
	f(0, "set cleanup.policy=delete on it", set+"dlq.q")
	f(0, "", "config delete topic dlq.q cleanup.policy")
	for _, name := range []string{"dlq.q", ""} {
		_, _, warnings := run(t, "", append(strings.Fields(set+name), "--broker", b.address)...)
		bt.Want(t, "warnings", warnings, "")
	}
}

func TestConsumeShareWithFewRights(t *testing.T) {
	bt.Long(t)
	s := newSecured(t)
	s.serve()
	s.want(0, "", "secret-of-anna", "user create anna @admin")
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=secret-of-anna")
	s.want(0, "", "", "topic create jobs @admin")
	s.want(0, "", "a\n", "produce jobs @admin")
	s.want(0, "", "", "config set group w share.auto.offset.reset=earliest @admin")
	s.want(0, "", "", "acl allow --user anna --operation read --group w @admin")
	s.want(0, "", "", "acl allow --user anna --operation describe --topic jobs @admin")
	s.want(1, "^millrace: topic jobs: TOPIC_AUTHORIZATION_FAILED", "", "consume jobs --share w @anna") // and no note before it
}
