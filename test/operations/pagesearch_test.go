package operations

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"millrace/admin/schemas/schemastest"
	bt "millrace/test/brokertest"
)

// command runs a command of the program against a broker, and returns its output.
func command(t *testing.T, b *bt.Broker, in string, args ...string) string {
	t.Helper()
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	var errOut strings.Builder
	cmd := exec.Command(binary, append(args, "--broker", b.Addr, "--timeout", "1m")...)
	cmd.Env = append(os.Environ(), "MILLRACE_SCHEMA_REGISTRY_USER_INFO="+schemastest.UserInfo)
	cmd.Stdin, cmd.Stderr = strings.NewReader(in), &errOut
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v: %s", args, err, &errOut)
	}
	return string(out)
}

func TestPageSearchesWhatItShows(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, nil), 0,
		bt.BatchOf(`{"name": "M\u00fcller", "city": "Bergen", "total": 9}`, `{"city":"Oslo","total":120}`, "to Oslo"))
	f := func(search, where, want string) {
		t.Helper()
		browser.fill("Search", search)
		browser.fill("Where", where)
		browser.activate("Show")
		browser.sees(want)
	}

	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 390, 900, "light")
	f("müller", "", `1 record found.*Bergen`)
	f(`"city": "Oslo"`, "", `1 record found.*120`)
	f(`.city == "Oslo"`, "", `0 records found.*put this under Where`)
	f("", `.city == "Oslo"`, `1 record found, 3 searched; no more records. 1 could not be decoded: only JSON.*120`)
	f("", `.city == <b>Oslo</b>`, `expected a text in quotes.* at "<b>Oslo</b>"`)
	f("bergen", `.total < 100 or .city == "Oslo"`, `1 record found.*Bergen`)
	browser.wantFit("the search")

	browser.call("Page.reload", nil)
	browser.await("the search of the address", `document.getElementById("comparisons")?.value.startsWith(".total < 100")`)
	browser.sees(`1 record found.*Bergen`)
	browser.wantNoFaults(400)
}

// The page is served by a node that leads only one of the partitions.
func TestPageExportsASearchAsConsumePrintsIt(t *testing.T) {
	browser, registry := startChromium(t), schemastest.Start(t)
	c := bt.StartCluster(t, 3, "millrace.schema.registry.url="+registry.URL, "millrace.schema.registry.user.info="+schemastest.UserInfo)
	b, topic := c.Node(1).Broker, c.NewTopic(t, map[string]string{"message.timestamp.type": "LogAppendTime"}, []int32{1}, []int32{2})
	avro := registry.Add("v", "AVRO", `{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}`) +
		"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f"
	var lines strings.Builder
	for n := range 1400 {
		fmt.Fprintf(&lines, `{"partition":%d,"key_base64":"/w==","value":"{\"n\":%d,\"pad\":\"<%s\"}","headers":[{"key":"h","value":null}]}`+"\n",
			n%2, n, strings.Repeat("é", 3*n))
	}
	command(t, b, lines.String(), "produce", topic.Name, "--format", "json", "--codec", "zstd")
	bt.Dial(t, c.Node(2).Addr).MustProduce(topic, 1, bt.BatchOf(avro))
	byPartition := func(text string) []string {
		lines := slices.Collect(strings.Lines(text))
		slices.SortStableFunc(lines, func(a, b string) int {
			return strings.Compare(a[:strings.Index(a, `"offset"`)], b[:strings.Index(b, `"offset"`)])
		})
		return lines
	}
	want := byPartition(command(t, b, "", "consume", topic.Name, "-f", "json", "--where", ".n >= 200", "--schema-registry", registry.URL))

	saved, file := browser.downloads(), ""
	for _, order := range []string{"oldest", "newest"} {
		browser.show("http://"+b.AdminAddr+"/#/records?where=.n>=200&topic="+topic.Name+"&order="+order, 390, 900, "light")
		browser.sees(`50 records found.*Up to 10,000 records or 50 MB`)
		file = string(saved("Export", topic.Name+".jsonl"))
		browser.sees("Saved 1,201 records")
		const width = `"topic_partitions":2,`
		bt.Want(t, order+": the records that name the topic's partitions", strings.Count(file, width), len(want))
		bt.Want(t, order+": the file has what consume prints", slices.Equal(byPartition(strings.ReplaceAll(file, width, "")), want), true)
	}
	browser.wantFit("the export")

	copied := c.NewTopic(t, nil, []int32{1}, []int32{1})
	command(t, b, file, "produce", copied.Name, "--format", "json")
	original := command(t, b, "", "consume", topic.Name, "-p", "1", "--from", "100", "-K", "=")
	bt.Want(t, "produce restores the records", command(t, b, "", "consume", copied.Name, "-p", "1", "-K", "=") == original, true)

	c.Node(2).Kill(t)
	browser.activate("Export")
	browser.sees("Nothing was saved, since partition 1 cannot be read")
	browser.wantNoFaults()
}

func TestPageExportsTheSearchThatIsTyped(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, nil), 0, bt.BatchOf("Oslo", "Bergen", "Oslo"))
	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 1280, 900, "light")
	browser.sees("3 records")
	browser.fill("Search", "Oslo")
	bt.Want(t, "lines", strings.Count(string(browser.downloads()("Export", "t.jsonl")), "\n"), 2)
	browser.sees("2 records found.*Saved 2 records")

	browser.fill("Search", "Bergen")
	browser.activate("Show")
	browser.sees("1 record found.*Up to 10,000 records")
	browser.wantNoFaults()
}

func TestPageSaysWhereAnExportEnds(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	b.CreateTopic(t, "t", 1, nil)
	command(t, b, "oldest\n"+strings.Repeat("x\n", 10_000), "produce", "t")
	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 1280, 900, "light")
	file := string(browser.downloads()("Export", "t.jsonl"))
	browser.sees("Saved only the newest 10,000 records")
	bt.Want(t, "lines", strings.Count(file, "\n"), 10_000)
	bt.Want(t, "the first line is the oldest of them", strings.HasPrefix(file, `{"topic":"t","partition":0,"offset":1,`), true)
	browser.wantNoFaults()
}

func TestPageExportsOnlyCommittedRecords(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	topic, conn := b.CreateTopic(t, "t", 1, nil), bt.Dial(t, b.Addr)
	aborted, open := conn.NewTransactor(topic), conn.NewTransactor(topic)
	command(t, b, strings.Repeat("before\n", 600), "produce", "t")
	for range 1100 { // They fill whole pages of the export.
		bt.RequireCode(t, "produce", aborted.Produce(12, "aborted"), bt.ErrNone)
	}
	bt.RequireCode(t, "abort", aborted.End(5, false), bt.ErrNone)
	aborted.AwaitState("CompleteAbort")
	conn.MustProduce(topic, 0, bt.BatchOf("between"))
	bt.Want(t, "codes", open.Init(900_000)|open.Produce(12, "open"), bt.ErrNone)
	conn.MustProduce(topic, 0, bt.BatchOf("behind"))

	saved := browser.downloads()
	for _, order := range []string{"oldest", "newest"} {
		browser.show("http://"+b.AdminAddr+"/#/records?topic=t&order="+order, 1280, 900, "light")
		browser.sees("Up to 10,000 records")
		file := string(saved("Export", "t.jsonl"))
		browser.sees("Saved 601 records. An open transaction ends the export of partition 0")
		bt.Want(t, order+": the last line is before the open transaction", strings.HasSuffix(file, `"value":"between"}`+"\n"), true)
	}
	browser.wantNoFaults()
}

func TestPageShowsTheAddressesForClients(t *testing.T) {
	browser, c := startChromium(t), bt.StartCluster(t, 3)
	browser.show("http://"+c.Node(2).AdminAddr+"/", 390, 900, "light")
	browser.sees(`Addresses for clients.*` + c.Node(1).Addr + "," + c.Node(2).Addr + "," + c.Node(3).Addr + `.*PLAINTEXT`)
	browser.wantFit("the overview")
	browser.wantNoFaults()
}
