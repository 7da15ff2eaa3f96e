//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/objstore"
	"millrace/sim/kernel"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
)

func dataDirsOf(nodes ...*bt.Node) (all []intact.Dir) {
	for _, n := range nodes {
		for _, dir := range dirsOf(n) {
			all = append(all, intact.Dir{Disk: n.Disk(), Path: dir})
		}
	}
	return all
}

// watchCopies notes from now on when a broker destroys the last intact copy of a record. judgeLosses decides whether it was allowed to.
func (s *simulation) watchCopies() {
	clock := func() string { return time.Time{}.Add(kernel.Now()).Format("15:04:05.000000") }
	for _, n := range s.Nodes {
		n.AfterDisplacing = func(path string, before []byte) {
			s.census.Displaced(fmt.Sprint(clock(), ": node ", n.ID), path, before)
		}
	}
	if s.bucket != nil {
		s.census.Store = s.bucket.Store
		s.bucket.BeforeRequest = func(r objstore.Request) {
			if r.Op == objstore.OpDelete {
				s.census.Deleting(clock()+": a node", r.Name)
			}
		}
	}
}

// judgeLosses fails the seed if a broker has destroyed the last copy of a record that is still wanted. The cluster must be healthy.
func (s *simulation) judgeLosses() {
	s.Check(s.census.Judge(func(id model.ShardID) (p intact.Partition) {
		s.Await(fmt.Sprint("the leader describes ", id), func() (ok bool) { p, ok = s.tryDescribe(id); return ok })
		return p
	}))
}

func (s *simulation) tryDescribe(id model.ShardID) (p intact.Partition, ok bool) {
	metadata, _ := s.ask(bt.Pick(s.Nodes...), kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	if metadata == nil {
		return p, false
	}
	i := slices.IndexFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.TopicID == id.Topic })
	if i < 0 {
		return p, true
	}
	topic, partitions := bt.Topic{Name: *metadata.Topics[i].Topic, ID: id.Topic}, metadata.Topics[i].Partitions
	i = slices.IndexFunc(partitions, func(p bt.Partition) bool { return p.Partition == id.Partition })
	if i < 0 || partitions[i].Leader < 0 {
		return p, false
	}
	p.Replicas = len(partitions[i].Replicas)
	leader := s.Node(partitions[i].Leader)
	list := func(timestamp int64) int64 {
		resp, _ := s.ask(leader, bt.ListOffsetsRequest(topic, id.Partition, timestamp)).(*kmsg.ListOffsetsResponse)
		if resp == nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			return -1
		}
		return resp.Topics[0].Partitions[0].Offset
	}
	p.Committed = intact.Range{Base: list(-2), End: list(-1)}
	configs, _ := s.ask(leader, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name, ConfigNames: []string{"cleanup.policy"}},
	}}).(*kmsg.DescribeConfigsResponse)
	if configs == nil || len(configs.Resources[0].Configs) == 0 {
		return p, false
	}
	p.Compacted = strings.Contains(*configs.Resources[0].Configs[0].Value, "compact")
	return p, p.Committed.Base >= 0 && p.Committed.End >= 0
}

// corruptionOn names a place in a node's logs that does not verify although an intact copy exists, or returns "".
func (s *simulation) corruptionOn(n *bt.Node) string {
	for _, dir := range dataDirsOf(n) {
		if found := s.census.Repairable(dir); len(found) > 0 {
			return found[0].String()
		}
	}
	return ""
}

// awaitIntact waits until every byte of the nodes' logs verifies, or has no intact copy.
func (s *simulation) awaitIntact(nodes ...*bt.Node) {
	for _, n := range nodes {
		for began := time.Now(); s.corruptionOn(n) != ""; time.Sleep(time.Second) {
			if time.Since(began) > bt.Patience {
				s.T.Fatalf("not repaired: after %v, node %d has corruption in %s", bt.Patience, n.ID, s.corruptionOn(n))
			}
		}
	}
}
