package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
	"millrace/kafka"
	"millrace/kafka/coordinator"
	bt "millrace/test/brokertest"
)

// hourlyOrders fills the topic orders with ten records in partition 0, one an hour from 2020-01-01T00:00:00Z on. The group billing
// has read two of them, the share group jobs one, and the group audit all.
func hourlyOrders(t *testing.T, addr string, create ...string) operator {
	o := operator{t, []string{"--broker", addr}}
	o.want(0, "created", append([]string{"topic", "create", "orders", "-p", "3", "-c", "retention.ms=-1"}, create...)...)
	var lines strings.Builder
	for i := range int64(10) {
		fmt.Fprintf(&lines, `{"partition":0,"timestamp":%d,"value":"v%d"}`+"\n", 1577836800_000+i*3600_000, i)
	}
	if code, _, errOut := run(t, lines.String(), "produce", "orders", "--format", "json", "--broker", addr); code != 0 {
		t.Fatal(errOut)
	}
	o.want(0, "", "group", "reset-offsets", "billing", "--topic", "orders:0", "--to-offset", "2", "--execute")
	o.want(0, "", "group", "reset-offsets", "jobs", "--share", "--topic", "orders:0", "--to-offset", "1", "--execute")
	o.want(0, "", "group", "reset-offsets", "audit", "--topic", "orders", "--to-latest", "--execute")
	return o
}

func TestDryRunsSayWhatWouldGoAndWhoHasNotReadIt(t *testing.T) {
	c := bt.StartCluster(t, 3)
	o := hourlyOrders(t, c.Nodes[0].Addr, "-r", "1")

	const losers = "Group jobs has not read 5 of them.\nGroup billing has not read 4 of them.\nnothing"
	out := o.await(losers, "topic", "delete-records", "orders", "--before", "time:2020-01-01T05:30:00Z", "--dry-run")
	if !strings.Contains(out, "deletes 6 records in 1 partition of orders") || !strings.Contains(out, "up to 2020-01-01T05:00:00Z.") {
		t.Error(out)
	}
	o.want(0, "No group has an offset before them", "topic", "delete-records", "orders", "-p", "0", "--before", "1", "--dry-run")
	o.want(0, `"unread": 8`, "topic", "alter", "orders", "-c", "retention.ms=1d", "--dry-run", "--json")
	o.want(0, "deletes 10 records", "topic", "alter", "orders", "--delete-config", "retention.ms", "--dry-run")
	o.want(0, "deletes 10 records", "topic", "alter", "orders", "-c", "retention.bytes=0", "--dry-run")
	o.want(0, "deletes no record", "topic", "alter", "orders", "-c", "retention.bytes=1MB", "--dry-run")
	o.want(0, "10 are left to compaction", "topic", "alter", "orders", "-c", "retention.ms=1d", "-c", "cleanup.policy=compact", "--dry-run")
	o.want(1, "retention.ms", "topic", "alter", "orders", "-c", "retention.ms=-7", "--dry-run")
	o.want(0, "v0\nv1\n", "consume", "orders")
	o.want(0, "-1", "config", "describe", "topic", "orders", "retention.ms")

	o.want(0, "altered", "topic", "alter", "orders", "-c", "cleanup.policy=compact")
	o.await("keeps the last record of each key", "topic", "delete-records", "orders", "--before", "end", "--dry-run")
}

func TestDeletionsAskOnATerminalIfAGroupWouldLoseRecords(t *testing.T) {
	b := bt.Start(t, nil)
	o := hourlyOrders(t, b.Addr)
	f := func(answer string, wantAsked bool, wantCode int, wantFirst string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		code := Run(&base.App{Args: append(args, o.flags...), In: strings.NewReader(answer), Out: &out, Err: &out, Context: t.Context(),
			Terminal: true, InTerminal: true, OutTerminal: true})
		if strings.Contains(out.String(), "of them.\nGo on?") != wantAsked || code != wantCode {
			t.Errorf("%q: code %d, output %q", args, code, &out)
		}
		o.want(0, wantFirst, "consume", "orders", "--count", "1")
	}
	before := func(offset string, more ...string) []string {
		return append([]string{"topic", "delete-records", "orders", "-p", "0", "--before", offset}, more...)
	}
	f("", false, 0, "v1", before("1")...)
	f("", true, 1, "v1", before("3")...)
	f("no\n", true, 1, "v1", "topic", "alter", "orders", "-c", "retention.ms=1h")
	f("no\n", true, 1, "v1", "topic", "alter", "orders", "-c", "cleanup.policy=compact")
	f("", false, 0, "v1", "topic", "alter", "orders", "-c", "retention.bytes=1GB")
	f("y\n", true, 0, "v3", before("3")...)
	f("", false, 0, "v4", before("4", "--yes")...)

	// Without a terminal nobody is asked.
	o.want(0, "START", before("5")...)
	o.want(0, "v5", "consume", "orders", "--count", "1")
}

func TestDryRunCountsASegmentThatOutgrowsTheNewLimit(t *testing.T) {
	b := bt.Start(t, nil)
	o := hourlyOrders(t, b.Addr)
	o.want(0, "altered", "topic", "alter", "orders", "-c", "millrace.compress.after.ms=-1")
	conn := bt.Dial(t, b.Addr) // The cut falls between batches, which a producer would form by the clock.
	for values := range slices.Chunk(slices.Repeat([]string{strings.Repeat("x", 100_000)}, 40), 9) {
		conn.MustProduce(bt.Topic{Name: "orders"}, 0, bt.BatchOf(values...))
	}
	o.await("This deletes 37 records", "topic", "alter", "orders", "-c", "retention.bytes=1MB", "--dry-run")
	o.want(0, "Group billing has not read 35", "topic", "alter", "orders", "-c", "retention.bytes=1MB", "--dry-run")
	o.want(0, "deletes no record", "topic", "alter", "orders", "-c", "retention.bytes=10MB", "--dry-run")
	o.want(0, "Of these, 10 stay until", "topic", "alter", "orders", "-c", "retention.ms=1d", "--dry-run")

	const caveat = "deletes at most"
	isCertain := func(config string) bool {
		return !strings.Contains(o.want(0, "This deletes", "topic", "alter", "orders", "-c", config, "--dry-run"), caveat)
	}
	bt.Want(t, "whether the loss is certain without compression", isCertain("retention.bytes=1MB"), true)
	o.want(0, "altered", "topic", "alter", "orders", "-c", "millrace.compress.after.ms=1h")
	o.await(caveat, "topic", "alter", "orders", "-c", "retention.bytes=1MB", "--dry-run")
	bt.Want(t, "whether a loss by age is certain", isCertain("retention.ms=1"), true)
}

func TestBrokerWithoutPreviewsFailsADryRunAndHoldsUpNoChange(t *testing.T) {
	args := []string{"topic", "alter", "a", "-c", "retention.ms=1h", "--broker", refuse(t, 0, nil).listener.Addr().String()}
	code, out, errOut := run(t, "", append(args, "--dry-run")...)
	if code != 1 || out != "" || !strings.Contains(errOut, kafka.ErrNoPreview.Error()) {
		t.Errorf("the dry run has code %d, and prints %q and %q", code, out, errOut)
	}

	var shown bytes.Buffer
	code = Run(&base.App{Args: args, In: strings.NewReader(""), Out: &shown, Err: &shown, Context: t.Context(),
		Terminal: true, InTerminal: true, OutTerminal: true})
	text := shown.String()
	if code != 0 || !strings.HasPrefix(text, "warning: it is not known whether a group loses") || !strings.Contains(text, "altered") {
		t.Errorf("on a terminal the change has code %d, and prints %q", code, text)
	}
}

func TestRaisedRetentionNeedsNoPreview(t *testing.T) {
	current := map[string]string{"retention.ms": "1000", "retention.bytes": "-1", "cleanup.policy": "compact",
		"min.compaction.lag.ms": "50", "min.cleanable.dirty.ratio": "0.5"}
	for change, want := range map[string]bool{
		"retention.ms=2000": true, "retention.ms=-1": true, "cleanup.policy=compact": true, "flush.ms=1": true,
		"retention.ms=999": false, "retention.bytes=5": false, "cleanup.policy=delete": false,
		"min.compaction.lag.ms=60": true, "min.compaction.lag.ms=40": false, "min.cleanable.dirty.ratio=0.1": false,
	} {
		name, value, _ := strings.Cut(change, "=")
		bt.Want(t, change, keepsAsMuch(&coordinator.Deletion{Set: map[string]string{name: value}}, current), want)
	}
	current["cleanup.policy"] = "delete"
	bt.Want(t, "a lag without compaction", keepsAsMuch(&coordinator.Deletion{Set: map[string]string{"min.compaction.lag.ms": "1"}}, current),
		true)
	bt.Want(t, "an unknown limit", keepsAsMuch(&coordinator.Deletion{Set: map[string]string{"retention.ms": "5"}}, nil), false)
	bt.Want(t, "a reset", keepsAsMuch(&coordinator.Deletion{Reset: []string{"retention.ms"}}, current), false)
}

func TestConsumeStopsWhereItIsTold(t *testing.T) {
	o := hourlyOrders(t, bt.Start(t, nil).Addr)
	f := func(want string, args ...string) {
		t.Helper()
		out := o.want(0, "", append([]string{"consume", "orders"}, args...)...)
		bt.Want(t, fmt.Sprint(args), strings.Join(strings.Fields(out), " "), want)
	}
	f("v0 v1 v2", "--until", "3")
	f("v8 v9", "--from", "-2", "--until", "500")
	f("v0 v1", "--until", "-8")
	f("v2 v3", "--from", "time:2020-01-01T02:00:00Z", "--until", "time:2020-01-01T04:00:00Z")
	f("", "--until", "time:2019-01-01")
	f("v2 v3", "--group", "billing", "--until", "4")
	f("v4", "--group", "billing", "--until", "5")
	o.want(2, "--until cannot", "consume", "orders", "--until", "3", "--follow")
}

func TestTranslationRefusesWhatWouldSkipRecords(t *testing.T) {
	o := hourlyOrders(t, bt.Start(t, nil).Addr)
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		bt.Want(t, "write", os.WriteFile(path, []byte(text), 0o600), nil)
		return path
	}
	f := func(wantCode int, want, backup string) {
		t.Helper()
		o.want(wantCode, want, "group", "reset-offsets", "billing", "--export",
			"--from-file", write("orders,0,103\norders,1,7\nother,0,5\n"), "--translate", write(backup))
	}
	records := func(n int) (lines string) {
		for i := range n {
			lines += fmt.Sprintf(`{"topic":"orders","partition":0,"offset":%d}`+"\n", 100+2*i)
		}
		return lines
	}
	f(0, "orders,0,2\norders,1,0\n", records(10))
	f(1, "restore all records first", records(11))
	f(1, "record 11: unexpected EOF", records(10)+`{"topic":`)
	f(1, "lacks its topic", `{"value":"v"}`)
	f(1, "has no record of a topic", "")
}
