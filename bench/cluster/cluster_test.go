package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/bench"
	"millrace/bench/wire"
)

func TestBadSelectionIsRefused(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		if _, err := parse(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
	}
	f("not one of start, idle", "-rows", "cpu,kil")
	f("not one of single", "-systems", "")
	f("between 1 and", "-mb", "0")
	f("none of the rows", "-rows", "kill", "-systems", "single")
	f("none of the rows", "-rows", "links", "-systems", "kafka")
	f("named twice", "-systems", "kafka,kafka")
	f("not a number between 1 and 256", "-producers", "1,0")
	f("not a number between 3 and", "-throughput-partitions", "2")
	f("not KEY=VALUE", "-against-set", "a")
	f("must not be negative", "-warm-max", "-1s")
	f("-profile needs the row throughput", "-rows", "cpu", "-profile", "out")
	f("one directory", "-save", "out")
}

func TestTableRelatesCPUToOneNode(t *testing.T) {
	figures := &table{systems: []string{single, millrace, kafka}, progress: io.Discard}
	figures.add(cpuFigure, single, 2)
	for _, seconds := range []float64{9, 4, 5} {
		figures.add(cpuFigure, millrace, seconds)
	}
	var out strings.Builder
	if err := figures.print(&out); err != nil || !strings.Contains(out.String(), "5 (4-9) = 2.5 x single  -\n") {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestTableGivesTheMedianOfThePairs(t *testing.T) {
	figures := &table{systems: []string{millrace, plain, kafka}, progress: io.Discard}
	for system, values := range map[string][]float64{millrace: {10, 40, 30, 99}, plain: {20}, kafka: {10, 10, 20}} {
		for _, value := range values {
			(&cluster{system: system, table: figures}).reportPaired("MB/s", value)
		}
	}
	figures.note("not warm")
	figures.note("not warm")

	var out strings.Builder
	err := figures.print(&out)
	const want = "RATIOS OF THE PAIRS MILLRACE / KAFKA PLAIN / KAFKA MB/s 1.5 (1-4) 2 not warm"
	if err != nil || !strings.HasSuffix(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestEveryClusterHasTheSecretAndSaysHowItReplicates(t *testing.T) {
	o := &options{binary: "new", otherBinary: "old", secret: "/secret"}
	f := func(system string, wantSecret bool, want string) {
		t.Helper()
		spec, err := o.specOf(t.Context(), system, rig{}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(spec.Configuration, "millrace.cluster.secret.file=/secret") != wantSecret {
			t.Errorf("%s has\n%s", system, spec.Configuration)
		}
		if got := o.describeSystem(system, spec); got != want {
			t.Errorf("%s is %q", system, got)
		}
	}
	f(single, false, "new, one node without replication")
	f(millrace, true, "new with the cluster secret, replication over TLS")
	f(other, true, "old with the cluster secret, replication over TLS")
	f(plain, true, "new with the cluster secret, replication in plain text; "+plainSetting)
	f(compressed, true, "new with the cluster secret, replication over TLS; "+compressedSetting)
}

func TestEveryShapeIsAValidLoad(t *testing.T) {
	o := &options{widths: []int{3, 100, widthMax}, producers: []int{1, producersMax}}
	for _, s := range o.shapes() {
		for _, load := range []bench.Options{s.load(1e6, 0), s.load(0, time.Second)} {
			parts, err := load.Settled()
			if err != nil || parts[0] != withDefaults(load.Settings) {
				t.Errorf("%v: %+v, %v", s, parts, err)
			}
		}
	}
}

func TestEveryShortLoadIsValid(t *testing.T) {
	for _, l := range shortLoads() {
		o := l.options()
		if parts, err := o.Settled(); err != nil || len(parts) < l.part {
			t.Errorf("%s has %d parts, want part %d: %v", l.name, len(parts), l.part, err)
		}
	}
}

func TestFsyncLoadsDifferOnlyInTheirFsync(t *testing.T) {
	without, with := fsyncLoad(false, time.Hour), fsyncLoad(true, time.Hour)
	if len(without.TopicConfigs) != 0 || with.TopicConfigs["flush.messages"] != "1" {
		t.Errorf("the topics have %v and %v", without.TopicConfigs, with.TopicConfigs)
	}
	for _, o := range []bench.Options{without, with} {
		parts, err := o.Settled()
		if err != nil {
			t.Fatal(err)
		}
		if s := parts[o.Parts[0]-1]; s.Partitions != 100 || s.Rate != 5000 || s.Duration != time.Hour || s.Flush {
			t.Errorf("%+v", s)
		}
	}
}

func withDefaults(s bench.Settings) bench.Settings {
	s.Acks = -1
	s.Codec = "none"
	return s
}

func TestClustersTakeTurns(t *testing.T) {
	f := func(repeats int, limit time.Duration, failing, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			k := &contest{options: &options{repeats: repeats, limit: limit, began: time.Now()}, table: &table{progress: io.Discard}}
			for _, system := range []string{"a", "b"} {
				k.clusters = append(k.clusters, &cluster{options: k.options, system: system, table: k.table})
			}

			var turns []string
			named := func(name string) phase {
				return func(c *cluster, _ context.Context) error {
					time.Sleep(time.Minute)
					turns = append(turns, c.system+name)
					if c.system+name == failing {
						return errIncomplete
					}
					return nil
				}
			}
			k.alternate(t.Context(), "row", []phase{named("1"), named("2")})
			if got := strings.Join(turns, " "); got != want || (k.failures != nil) != (failing != "") {
				t.Errorf("%s and %v, want %s", got, k.failures, want)
			}
		})
	}
	f(2, 0, "", "a1 b1 a2 b2 b1 a1 b2 a2")
	f(9, 11*time.Minute, "", "a1 b1 a2 b2 b1 a1 b2 a2")
	f(9, time.Second, "", "a1 b1 a2 b2")
	f(2, 0, "a1", "a1 b1 b2 b1 b2")
}

func TestMeasuringAwaitsItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "go")
	synctest.Test(t, func(t *testing.T) {
		k := &contest{options: &options{goFile: file, began: time.Now()}, table: &table{progress: io.Discard}}
		created := time.Now().Add(time.Minute)
		time.AfterFunc(time.Minute, func() {
			if err := os.WriteFile(file, nil, 0o644); err != nil {
				t.Error(err)
			}
		})
		k.awaitGo(t.Context(), io.Discard)
		if k.began.Before(created) {
			t.Errorf("the limit counts from %v before the file was there", created.Sub(k.began))
		}
	})
}

func TestMetricIsSummedOverLabels(t *testing.T) {
	const text = "# HELP a_total 5\na_total{to=\"x y\"} 1e+03\na_total 2\na_total_more 4\n"
	if got := sumOf(text, "a_total"); got != 1002 {
		t.Error(got)
	}
}

func TestOutputOfKafkasToolsIsRead(t *testing.T) {
	const producer = "40 records sent, 8.0 records/sec (0.01 MB/sec), 9.0 ms avg latency, 70.0 ms max latency.\n" +
		"100 records sent, 20.500000 records/sec (0.02 MB/sec), 9.50 ms avg latency, 80.00 ms max latency, " +
		"7 ms 50th, 30 ms 95th, 60 ms 99th, 80 ms 99.9th.\n"
	const header = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, " +
		"rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n"
	const values = "2026-01-02 03:04:05:006, 2026-01-02 03:04:15:006, 0.0977, 0.0098, 100, 10.0000, 6000, 4000, 0.0244, 25.0000\n"

	got, err := parseTools(producer, "a warning, with a comma\n"+header+"another\n"+values)
	if want := (toolsResult{produced: 100, consumed: 100, producerRate: 20.5, consumerRate: 25, p99: 60}); got != want || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := parseTools(producer, header); err == nil {
		t.Error("a consumer without a summary passes")
	}
	if _, err := parseTools("Exception in thread", header+values); err == nil || !strings.Contains(err.Error(), "Exception in thread") {
		t.Errorf("%v", err)
	}
}

func TestProbeLeavesAFrozenNode(t *testing.T) {
	var addresses [2]string
	for i := range addresses {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		addresses[i] = silent.Addr().String()
	}
	const outage = 50 * time.Millisecond
	var leader, sent atomic.Int32
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p := &probe{locate: func(context.Context) string { return addresses[leader.Load()] }}
	p.send = func(conn *wire.Conn) (err error) {
		switch sent.Add(1) {
		case 2:
			p.take()
			time.AfterFunc(outage, func() { leader.Store(1) })
			_, err = conn.Read()
		case 3:
			cancel()
		default:
			err = ctx.Err()
		}
		return err
	}
	p.run(ctx)
	if pause, failures := p.take(); pause < outage || failures != 0 {
		t.Errorf("pause %v and %d failures after an outage of %v", pause, failures, outage)
	}
}
