package bench

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/bench/omb"
)

const sampleFile = "topics: 1\npartitionsPerTopic: 3\nmessageSize: 4\npayloadFile: payload/p.data\nproducersPerTopic: 1\n" +
	"subscriptionsPerTopic: 2\nconsumerPerSubscription: 1\nproducerRate: 100\ntestDurationMinutes: 1\n"

// readSample reads a file as Windows saves it, from a tree like that of the OpenMessaging Benchmark.
func readSample(t *testing.T, text, payload string) (*Workload, error) {
	dir := t.TempDir()
	text = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	for name, content := range map[string]string{"workloads/w.yaml": text, "payload/p.data": payload} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil || os.WriteFile(path, []byte(content), 0o644) != nil {
			t.Fatal("cannot write", path, err)
		}
	}
	return ReadFile(filepath.Join(dir, "workloads/w.yaml"), false)
}

func TestFileValues(t *testing.T) {
	w, err := readSample(t, sampleFile, "a\r\nb")
	if err != nil || w.ID != "w" || !slices.EqualFunc(w.file.values(4), [][]byte{[]byte("a\r\nb")}, bytes.Equal) {
		t.Fatalf("got %+v and %v, want the workload w with the payload file as its only value", w, err)
	}
	if _, err := readSample(t, sampleFile, "abcd\n"); err == nil || !strings.Contains(err.Error(), "has 5 bytes") {
		t.Errorf("a payload of another size: got %v, want an error that names its 5 bytes", err)
	}
	w, _ = readSample(t, sampleFile+"useRandomizedPayloads: true\nrandomBytesRatio: 0.25\nrandomizedPayloadPoolSize: 3\n", "")
	values := w.file.values(100)
	if len(values) != 3 || bytes.Equal(values[0], values[1]) || len(bytes.TrimRight(values[2], "\x00")) != 25 {
		t.Errorf("got the values %x, want 3 different ones with 25 random bytes each", values)
	}
}

func TestFileOptions(t *testing.T) {
	f := func(old, replacement string, o Options, want string) {
		t.Helper()
		var err error
		o.File, err = readSample(t, strings.Replace(sampleFile, old, replacement, 1), "abcd")
		if err == nil {
			err = o.Validate()
		}
		if !errorMatches(err, want) {
			t.Errorf("a file with %q and the options %+v: got the error %v, want %q", replacement, o, err, want)
		}
	}
	of := func(processes int) Options {
		return Options{Process: 1, Processes: processes, Start: time.Now().Add(time.Hour)}
	}
	set := func(key, value string) Options { return Options{Clients: map[string]string{key: value}} }
	f("", "", of(3), "")
	f("", "", of(4), "too few for 4 processes")
	f("", "", Options{Process: 1, Processes: 2}, "needs --start")
	f("", "", Options{Start: time.Unix(1, 0)}, "has passed")
	f("Rate: 100", "Rate: 0", of(2), "needs a producer and a consumer")
	f("Rate: 100", "Rate: 0\nconsumerBacklogSizeGB: 1", Options{}, "needs a fixed rate")
	f("Rate: 100", "Rate: 10000000", Options{}, "")
	f("topics: 1", "topics: 10000", Options{}, "over 3 processes")
	f("p.data", "none", Options{}, "")
	f("p.data", "none", set("compression.type", "LZ4"), "compression depends on it")
	f("", "", set("acks", "1"), "")
	f("", "", set("request.timeout.ms", "2000"), "")
	flagged := func(key, value string) Options {
		return Options{Given: []string{"acks", "codec"}, Settings: Settings{Acks: -1, Codec: "lz4"}, Clients: map[string]string{key: value}}
	}
	f("", "", flagged("acks", "all"), "")
	f("", "", flagged("acks", "1"), "--acks and --client-set acks contradict")
	f("", "", flagged("compression.type", "zstd"), "--codec and --client-set compression.type contradict")
	for _, key := range []string{"enable.idempotence", "Enable.Idempotence"} {
		f("", "", Options{Clients: map[string]string{"acks": "1", key: "true"}}, "enable.idempotence=true needs acks=all")
		f("", "", Options{Clients: map[string]string{"acks": "1", key: "false"}}, "")
	}
	f("", "", set("linger", "1"), "not one of acks")
	f("", "", set("linger.ms", "-1"), "between 0 and")
	f("", "", set("max.in.flight.requests.per.connection", "1"), "unless enable.idempotence=false")
	f("", "", Options{Given: []string{"window"}}, "does not apply")
}

func TestProductionTakesSizeCodecAndAcks(t *testing.T) {
	for _, acks := range []int{0, 1} {
		o := Options{Workload: "R1", Given: []string{"size", "codec", "acks"}, Settings: Settings{Size: 3000, Codec: "zstd", Acks: acks}}
		parts, err := o.Settled()
		if err != nil {
			t.Fatal(err)
		}
		if s := parts[0]; s.Idempotent || s.Acks != acks || s.Codec != "zstd" || len(s.productionValues()[7]) != 3000 {
			t.Errorf("got %+v, want acks=%d without idempotence, zstd and values of 3000 bytes", s, acks)
		}
	}
}

func TestWholePool(t *testing.T) {
	f := func(producers int, whole bool, want int) {
		t.Helper()
		l := &clientLoad{settings: Settings{Topics: 1, Connections: producers, WholePool: whole}, values: new(workloadFile).values(1)}
		seen := map[*byte]bool{}
		for number := 0; number < 100_000*producers; number += producers {
			seen[&l.value(number)[0]] = true
		}
		if said := l.settings.valuesSeen(len(l.values)); len(seen) != want || said != want {
			t.Errorf("one of %d producers sent %d values, and the note says %d; want %d", producers, len(seen), said, want)
		}
	}
	f(99, false, 1000)
	f(100, false, 10)
	f(100, true, 1000)
}

func TestFlagsPrecedeTheDriver(t *testing.T) {
	w, _ := readSample(t, sampleFile, "abcd")
	o := Options{File: w, Given: []string{"codec"}, Settings: Settings{Codec: "zstd"}, Clients: map[string]string{"Linger.ms": "7"},
		TopicConfigs: map[string]string{"a": "flag"}}
	err := o.applyDriver(omb.Driver{Replicas: 3, Topic: map[string]string{"a": "file", "b": "file"}, Clients: map[string]string{
		"compression.type": "lz4", "linger.ms": "1", "request.timeout.ms": "1200000", "retries": "9", settingInFlight: "1"}})
	parts, invalid := o.Settled()
	if err != nil || invalid != nil {
		t.Fatal(err, invalid)
	}

	if s := parts[0]; s.Codec != "zstd" || s.Linger != 7*time.Millisecond || !s.WholePool || !s.Client.CommitEachPoll ||
		s.Client.BatchBytes != 16384 || s.Client.RequestTimeoutMs != 1_200_000 {
		t.Errorf("got %+v, want the codec and linger of the flags, and the driver's timeout and defaults", s)
	}
	if o.Replicas != 3 || o.TopicConfigs["a"] != "flag" || o.TopicConfigs["b"] != "file" ||
		!slices.Equal(o.unapplied, []string{settingInFlight, "retries"}) {
		t.Errorf("got %+v, want 3 replicas, config a from the flag and b from the file, and two unapplied settings", o)
	}
	if err := o.applyDriver(omb.Driver{Topic: o.TopicConfigs, Clients: map[string]string{"acks": "2"}}); err == nil {
		t.Error("acks=2 was accepted")
	}
}
