package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

// ordersFile has lines of about 100 bytes that compress as JSON does.
func ordersFile(t *testing.T, lines int) string {
	t.Helper()
	var text strings.Builder
	random := rand.New(rand.NewPCG(1, 2))
	for i := range lines {
		fmt.Fprintf(&text, `{"order":%d,"customer":"customer-%d","article":"article-%d","cents":%d,"state":"accepted"}`+"\n",
			1_000_000+i, random.IntN(5000), random.IntN(300), random.IntN(100_000))
	}
	file := filepath.Join(t.TempDir(), "orders.log")
	if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestTuneSampleUsage(t *testing.T) {
	dir := t.TempDir()
	placeholders := strings.NewReplacer("LOAD", "--estimate --sample "+ordersFile(t, 1000)+" --rate 100 --batch 10 -d "+dir+"/new")
	f := func(want, line string) {
		t.Helper()
		code, out, errOut := run(t, "", strings.Fields("tune "+placeholders.Replace(line))...)
		if code != 2 || !strings.Contains(errOut, want) || out != "" {
			t.Errorf("%s: code %d, out %q, err %q; want %q", line, code, out, errOut, want)
		}
	}
	f("at least 2 MiB of records, which is about 22997 of these", "LOAD")
	f("name real records with --sample", "--estimate orders.json")
	f("--rate needs a workload file, or --estimate and --sample", "--estimate --rate 5")
	f("--batch needs --estimate and --sample", "--sample orders.json --batch 5")
	f("as in --rate 20000 --batch 50", "--estimate --sample orders.json --rate 5")
	f("--sample: missing: no such file", "LOAD --sample missing")
	f("--rate 0 must", "LOAD --rate 0")
	f("--rate NaN must", "LOAD --rate NaN")
	f("for bytes add a unit", "LOAD --batch 16384")
	f("neither a number of records nor a size", "LOAD --batch large")
	f("--retention:", "LOAD --retention 7")
	f("--retention must be above 0", "LOAD --retention -1s")
	f("at most --nodes", "LOAD --nodes 2 --replication-factor 3")
	f("--partitions 0", "LOAD --partitions 0")
	f("--groups -1", "LOAD --groups -1")
	f(`--codec "brotli"`, "LOAD --codec brotli")
	f("could mean bits", "LOAD --node network=10Gb/s")
	f("a node has disk, volume, network and cores", "LOAD --node memory=1GB")
	f("an estimate takes only flush.messages", "LOAD --topic-config cleanup.policy=compact")
	f("--p99 does not apply to an estimate", "LOAD --p99 1s")
	if left := names(t, dir); len(left) != 0 {
		t.Errorf("files %v are left", left)
	}
}

// The guide's commands run with shorter steps, on the records of a broker.
func TestSizingGuideRunsAsItStands(t *testing.T) {
	blocks := shellBlocks(t, "benchmarking.md", 2)
	shorter := strings.NewReplacer("--estimate", "--estimate --seconds 0.2", "/var/lib/millrace", "host")
	shows := func(pattern string) string { return "grep -E '" + pattern + "' out\n" }
	runScript(t, `millrace serve --listen localhost:9092 --data-dir data &
until grep -q 'broker ready' log; do sleep 0.05; done
echo bootstrap.servers=localhost:9092 > client.properties
mkdir tmp
export MILLRACE_CLIENT_CONFIG=client.properties TMPDIR=$PWD/tmp
millrace topic create orders
millrace produce orders < `+ordersFile(t, 50_000)+`
{
`+shorter.Replace(blocks[0]+blocks[1])+"} > out\ncat out\n"+
		shows(`^A RECORD OF 100 BYTES`)+ // The export's envelopes are no part of a record.
		shows(`^to a follower +[23][0-9.]+ +[23][0-9.]+ `)+
		shows(`^to a follower, on a compressed link +[12][0-9.]+ `)+
		shows(`^on disk, at rest .* [5-9]\.[0-9]+ +[23][0-9.]+ +[0-9]`)+
		shows(`^in a replay +1[01][0-9] `)+
		shows(`^in a replay from another zone +[23][0-9.]+ `)+
		shows(`^Computed for 20000 records/s, kept for 7 days; 3 nodes, 3 replicas, 12 partitions, 2 groups`)+
		shows(`^disk, at its peak +[0-9.]+ GB +[0-9.]+ GB +2.0 TB +[0-9.]+ GB`)+
		shows(`^cores .* here +-$`)+
		shows(`^with both +[0-9.]+ MB/s`)+
		shows(`^The first limit is the [a-z]+: .* with a node lost`)+
		shows(`^if consumers keep up +[0-9]`)+
		prints("grep -c 'Not examined' out; ls tmp; ls -d host 2>/dev/null", "0"))
}

// One node has no followers and no zones, and random bytes take at rest what they took on arrival.
func TestTuneSampleSaysWhatItLeftOut(t *testing.T) {
	brokertest.Long(t)
	var records []byte
	random := rand.NewChaCha8([32]byte{})
	for range 40 {
		value := make([]byte, 1<<16)
		random.Read(value)
		records = append(append(records, "\x00\x00\x00\x00\x00\x01\x00\x00"...), value...)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "random.rec"), records, 0o644); err != nil {
		t.Fatal(err)
	}

	const line = "tune --estimate --seconds 0.2 --sample random.rec --rate 1e6 --batch 1 --nodes 1 --groups 0 --node cores=1"
	program, _ := os.Executable()
	cmd := exec.CommandContext(t.Context(), program, strings.Fields(line)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), childVariable+"=1", "TMPDIR="+dir)
	out, err := cmd.CombinedOutput()
	if left := names(t, dir); err != nil || len(left) != 1 {
		t.Fatalf("%v, and the files %v are left:\n%s", err, left, out)
	}
	for text, want := range map[string]bool{
		"these records do not shrink at rest": true, "times the load that was measured": true, "The load does not fit: ": true,
		"With one replica, a lost node": true, "Not examined: disk, volume, network.": true,
		"follower": false, "keeps up": false, "disk, at rest": false, "BETWEEN ZONES": false,
	} {
		if strings.Contains(string(out), text) != want {
			t.Errorf("%q should be there: %v\n%s", text, want, out)
		}
	}
}
