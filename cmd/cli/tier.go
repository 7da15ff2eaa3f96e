package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/meta/config"
	"millrace/node"
)

// storeHintTimeout limits how long a command that has already failed searches for the cause.
const storeHintTimeout = 2 * time.Second

// storeReports asks brokers about their object store. A broker that answers but has no store maps to nil.
func storeReports(ctx context.Context, s *remote.Session, ids []int32) map[int32]*adminapi.StoreReport {
	requests, reports := map[int32]*kmsg.DescribeLogDirsRequest{}, map[int32]*adminapi.StoreReport{}
	for _, id := range ids {
		requests[id] = &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
		requests[id].UnknownTags.Set(adminapi.TierTag, nil)
	}
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if dirs, _ := resp.(*kmsg.DescribeLogDirsResponse); err == nil && dirs.ErrorCode == 0 {
			reports[id] = adminapi.TierReport[adminapi.StoreReport](&dirs.UnknownTags)
		}
	})
	return reports
}

// addTierReports asks the leaders about tiered partitions. It skips brokers that fail, refuse or are not millrace.
func addTierReports(ctx context.Context, s *remote.Session, topics []topicDescription) {
	requests := askLeaders(topics, func(p partitionDescription) bool { return p.EndOffset >= 0 })
	reports := map[topicPartition]*node.TierReport{}
	eachLogDirPartition(ctx, s, requests, func(tp topicPartition, p *kmsg.DescribeLogDirsResponseDirTopicPartition) {
		reports[tp] = cmp.Or(reports[tp], adminapi.TierReport[node.TierReport](&p.UnknownTags))
	})
	for i := range topics {
		t := &topics[i]
		for j, p := range t.Partitions {
			if report := reports[topicPartition{t.Topic, p.Partition}]; report != nil {
				t.Partitions[j].Tier, t.Tier = report, new(cmp.Or(t.Tier, &node.TierFigures{}).Plus(report.TierFigures))
			}
		}
	}
}

// askStoreHint explains a stalled read if the leader reports that the offset is only in the object store. It also reports whether
// the store is failing.
func askStoreHint(s *remote.Session, topic string, partition int32, offset int64) (hint string, fails bool) {
	ctx, cancel := context.WithTimeout(context.Background(), min(s.Timeout, storeHintTimeout))
	defer cancel()
	details, _ := s.ListTopics(ctx, topic)
	p, known := details[topic].Partitions[partition]
	if !known {
		return "", false
	}
	asked := []topicDescription{{Topic: topic, Partitions: []partitionDescription{{Partition: partition, Leader: p.Leader}}}}
	addTierReports(ctx, s, asked)
	if r := asked[0].Partitions[0].Tier; r == nil || offset >= r.LocalStart {
		return "", false
	}
	if r := storeReports(ctx, s, []int32{p.Leader})[p.Leader]; r != nil && r.Error != "" {
		return fmt.Sprintf("these records are only in the object store, which fails: %s; `millrace cluster status` shows its state",
			r.Error), true
	}
	return "these records are only in the object store; `millrace cluster status` shows its state, and --timeout waits longer", false
}

func tierSummary(f node.TierFigures) string {
	return fmt.Sprintf("%s in the object store for %s of records, %s", base.Size(f.ObjectBytes), base.Size(f.RemoteBytes), pending(f))
}

func pending(f node.TierFigures) string {
	text, notes := "nothing", []string{}
	if f.PendingBytes > 0 {
		text = base.Size(f.PendingBytes)
		if f.PendingSeconds > 0 || f.Disabled == 0 {
			notes = append(notes, fmt.Sprintf("%v behind", wholeSeconds(f.PendingSeconds)))
		}
	}
	if f.Held > 0 {
		notes = append(notes, base.Count(int64(f.Held), "partition")+" held by an open transaction")
	}
	if f.Disabled > 0 {
		disabled := base.Count(int64(f.Disabled), "partition")
		notes = append(notes, fmt.Sprintf("uploads are disabled for %s by %s", disabled, config.RemoteCopyDisable))
	}
	if len(notes) == 0 {
		return text + " to upload"
	}
	return fmt.Sprintf("%s to upload (%s)", text, strings.Join(notes, "; "))
}

// behind returns the column BEHIND for one partition.
func behind(f node.TierFigures) string {
	switch {
	case f.Disabled > 0:
		return "uploads are disabled"
	case f.Held > 0:
		return fmt.Sprintf("%v, held by an open transaction", wholeSeconds(f.PendingSeconds))
	}
	return wholeSeconds(f.PendingSeconds).String()
}

func wholeSeconds(s float64) time.Duration { return time.Duration(s) * time.Second }

// writeTierRows appends a table of tiered storage figures to that of a topic's partitions.
func writeTierRows(w io.Writer, t *topicDescription) {
	if t.Tier == nil {
		return
	}
	fmt.Fprintln(w, "\nPARTITION\tLOCAL START\tTIERED END\tON LEADER\tREMOTE\tIN STORE\tTO UPLOAD\tBEHIND")
	for _, p := range t.Partitions {
		if r := p.Tier; r != nil {
			fmt.Fprintf(w, "%d\t%d\t%d\t%s\t%s\t%s\t%s\t%v\n",
				p.Partition, r.LocalStart, r.TieredEnd, base.Size(r.LocalBytes), base.Size(r.RemoteBytes),
				base.Size(r.ObjectBytes), base.Size(r.PendingBytes), behind(r.TierFigures))
		}
	}
	if t.Tier.Error != "" {
		escape.Fprintf(w, "\nthe object store fails: %s\n", t.Tier.Error)
	}
}

// storeStatus is a cluster's use of its object store.
type storeStatus struct {
	node.StoreReport                                 // The sum over all nodes.
	Nodes            map[int32]*adminapi.StoreReport `json:"nodes"`
	Untiered         []string                        `json:"untiered_topics,omitempty"` // They would come back empty from a restore.
}

// sumStores returns nil if no node has a store.
func sumStores(reports map[int32]*adminapi.StoreReport) (sum *storeStatus) {
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		r := reports[id]
		if r == nil {
			continue
		}
		if sum == nil {
			sum = &storeStatus{StoreReport: node.StoreReport{URL: r.URL, Drill: r.Drill}, Nodes: reports}
		}
		sum.Partitions, sum.Waiting, sum.TierFigures = sum.Partitions+r.Partitions, sum.Waiting+r.Waiting, sum.Plus(r.TierFigures)
		sum.Fenced, sum.StateSeconds = sum.Fenced || r.Fenced, cmp.Or(sum.StateSeconds, r.StateSeconds)
	}
	return sum
}

func (s *storeStatus) place() string { return cmp.Or(s.URL, "tier/ in the data directory") }

func (s *storeStatus) summary() string {
	text := fmt.Sprintf("%s, %s of records on their leaders, %s",
		base.Count(int64(s.Partitions), "tiered partition"), base.Size(s.LocalBytes), tierSummary(s.TierFigures))
	if s.StateSeconds != nil && s.Error == "" {
		text += fmt.Sprintf("; cluster state backed up %v ago", wholeSeconds(*s.StateSeconds))
	}
	return text
}

// troubles returns a sentence for each problem that needs an operator.
func (s *storeStatus) troubles() (list []string) {
	for _, id := range slices.Sorted(maps.Keys(s.Nodes)) {
		switch r := s.Nodes[id]; {
		case r == nil:
			list = append(list, fmt.Sprintf("Node %d has no object store: restart it with the millrace.tier settings of the others.", id))
		case r.Error != "":
			list = append(list, fmt.Sprintf("The object store fails on node %d, which has %s: %s.", id, pending(r.TierFigures), r.Error))
		}
	}
	return append(list, s.localDamage(true)...)
}

// localDamage returns a sentence for each case of damage on a node's disk: those that block uploads if blocks is set, otherwise
// the rest.
func (s *storeStatus) localDamage(blocks bool) (list []string) {
	for _, id := range slices.Sorted(maps.Keys(s.Nodes)) {
		if s.Nodes[id] == nil {
			continue
		}
		for _, d := range s.Nodes[id].LocalDamage {
			if d.Blocks == blocks {
				list = append(list, fmt.Sprintf("On node %d, in partition %d of %s, %s.", id, d.Partition, d.Topic, d.Text))
			}
		}
	}
	return list
}

func (s *storeStatus) advice() []string {
	list := append(s.troubles(), s.localDamage(false)...)
	if s.Waiting > 0 {
		list = append(list, fmt.Sprintf("Still being restored from the object store: %s.", base.Count(int64(s.Waiting), "partition")))
	}
	if s.Drill {
		list = append(list, "This is a drill: nothing is written to the object store.")
	}
	return list
}
