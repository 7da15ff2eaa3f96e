package operations

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/admin"
	"millrace/perf/diagnosis"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// fullSoon evaluates this alert:
//
//	MillraceDiskFullSoon: millrace_disk_full_seconds < 86400 and millrace_disk_full_seconds > 0
func fullSoon(l *lab.Lab, n *bt.Node) bool {
	seconds := l.Gauge(n, "millrace_disk_full_seconds")
	return seconds < 86400 && seconds > 0
}

func askAPI(l *lab.Lab, n *bt.Node, path string, answer any) {
	_, body := n.AskAdmin(l.T, "GET", "/api/"+path, "Authorization", "Bearer "+n.Settings["millrace.admin.token"])
	l.Check(json.Unmarshal([]byte(body), answer))
}

// writeEvenly offers a record that does not compress three times a second, and catches up after a delay. It adds their bytes to sent.
func writeEvenly(ctx context.Context, p lab.Partition, bytesPerSecond int, sent *atomic.Int64) {
	value := make([]byte, bytesPerSecond/3)
	for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Second / 3) {
		time.Sleep(time.Until(due))
		_, _ = rand.Read(value) // It never fails.
		if leader := p.CurrentLeader(); leader != nil && p.Produce(leader, 1, string(value)) == nil {
			sent.Add(int64(len(value)))
		}
	}
}

// One topic levels off and another fills three disks. Once they are full, the retention that the diagnosis has advised is applied.
func TestForecastOfRealDisksIsWithinAFifthAndItsRetentionFits(t *testing.T) {
	bt.Long(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		for _, n := range l.Nodes {
			disk := l.NewDisk()
			l.Need(disk != nil)
			n.Settings["log.dirs"] = disk.DataDir
		}
		l.Set("log.retention.check.interval.ms", "1000")
		l.StartAll()
		steady := l.NewPartition(l.Nodes[1], "retention.ms", "10000", "segment.ms", "2000", "file.delete.delay.ms", "0")
		endless := l.NewPartition(l.Nodes[0], "retention.ms", "-1", "segment.bytes", "8000000", "file.delete.delay.ms", "0")

		ctx, stop := context.WithCancel(t.Context())
		var sent atomic.Int64
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		writers.Go(func() { writeEvenly(ctx, steady, 1_000_000, new(atomic.Int64)) })
		writers.Go(func() { writeEvenly(ctx, endless, 2_000_000, &sent) })

		l.Await("MillraceDiskFullSoon fires on all nodes", func() bool {
			return !slices.ContainsFunc(l.Nodes, func(n *bt.Node) bool {
				return !fullSoon(l, n) || l.Gauge(n, "millrace_disk_history_seconds") < 30
			})
		})
		var space admin.Space
		askAPI(l, l.Nodes[0], "space", &space)
		asked, sentBefore := time.Now(), sent.Load()
		var topics admin.List[admin.TopicRow]
		askAPI(l, l.Nodes[0], "topics?filter="+endless.Topic.Name, &topics)
		bt.Require(t, "disks", len(space.Disks), 3)
		bt.Require(t, "the first filler", space.Disks[0].Fillers[0].Topic, endless.Topic.Name)
		bt.Require(t, "whether it has a series", l.Gauge(l.Nodes[0], "millrace_disk_filler_bytes") > 0, true)

		var answer admin.Diagnosis
		askAPI(l, l.Nodes[2], "diagnosis?seconds=1", &answer)
		at := slices.IndexFunc(answer.Findings, func(f diagnosis.Finding) bool { return f.Cause == diagnosis.FillingDisk })
		bt.Require(t, fmt.Sprint("whether the disks are among ", answer.Findings), at >= 0, true)
		t.Log(answer.Findings[at].Text, answer.Findings[at].Advice)

		// The first disk to fill changes the load on the others.
		for part := range int64(4) {
			l.Await("the disks fill up", func() bool { return sent.Load() > part*lab.Ext4.Bytes/5 })
		}
		l.Await("a disk is full", func() bool { return slices.ContainsFunc(l.Nodes, l.SpaceLow) })
		t.Logf("that took %.0f s by the clock", time.Since(asked).Seconds())

		// A busy host delays the writers, so the time is taken as if they had kept the rate that the brokers had measured.
		took := float64(sent.Load()-sentBefore) / (float64(topics.Rows[0].Space.Intake) / 3 / 86400)
		for _, d := range space.Disks {
			t.Logf("node %d: full in %.0f s; really %.0f s", d.Node, d.FullInSeconds, took)
			if math.Abs(d.FullInSeconds-took) > took/5 {
				t.Errorf("node %d was to be full in %.0f s, but that took %.0f s", d.Node, d.FullInSeconds, took)
			}
		}

		configs := regexp.MustCompile(`--config ([a-z.]+)=(\d+)`).FindAllStringSubmatch(answer.Findings[at].Advice, -1)
		bt.Require(t, "the configs that are advised", len(configs), 2)
		for _, c := range configs {
			endless.SetConfig(c[1], c[2])
		}
		endless.AwaitISR(3)
		l.Await("the alerts clear under the same load", func() bool {
			return !slices.ContainsFunc(l.Nodes, func(n *bt.Node) bool { return l.SpaceLow(n) || fullSoon(l, n) })
		})
	})
}
