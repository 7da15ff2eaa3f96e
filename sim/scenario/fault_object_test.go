//go:build sim

package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/tierformat"
	"millrace/objstore"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// Names of faults.
const (
	corruptObject          = "store corrupts an object"
	corruptObjectUnderFill = "store corrupts an object while a disk fills"
)

// objectFaults lose an object while the replicas still have its records. After a disaster nobody would have them.
func (s *simulation) objectFaults() []fault {
	if s.run.Workload != "tiering" {
		return nil
	}
	faults := []fault{{corruptObject, 0, func(n *bt.Node) func() { return s.corruptNewObject(n, false) }}}
	if len(s.Nodes) > 1 {
		faults = append(faults, fault{corruptObjectUnderFill, needsNode, func(n *bt.Node) func() { return s.corruptNewObject(n, true) }})
	}
	return faults
}

// corruption is something that happens to an object. It returns what is left of it, or nil.
type corruption func(object []byte) []byte

func corruptions() map[string]corruption {
	flip := func(at func(size int) int) corruption {
		return func(object []byte) []byte {
			object[at(len(object))] ^= 1
			return object
		}
	}
	return map[string]corruption{
		"records": flip(func(int) int { return 30 }),
		"footer":  flip(func(size int) int { return size - tierformat.TrailerSize - 1 }),
		"cut":     func(object []byte) []byte { return object[:len(object)/2] },
		"missing": func([]byte) []byte { return nil },
	}
}

func (s *simulation) corrupt(name string, how corruption) {
	ctx, store := context.Background(), s.bucket.Store
	for _, o := range s.bucket.Objects(s.T, name) {
		object, err := objstore.Get(ctx, store, o)
		s.Check(err)
		if object = how(object); object == nil {
			s.Check(store.Delete(ctx, name))
		} else {
			s.Check(objstore.PutBytes(ctx, store, name, object))
		}
	}
}

// corruptNewObject corrupts one object of a topic of its own as it arrives, which is before anything can have verified it. Local
// retention then evicts its records, or a disk that fills up. Other faults may stop it at any step.
func (s *simulation) corruptNewObject(n *bt.Node, fill bool) (end func()) {
	const topicsMax = 3 // Each takes seconds to check.
	if s.run.Faults[corruptObject]+s.run.Faults[corruptObjectUnderFill] > topicsMax {
		return func() {}
	}
	replicas := []int32{n.ID}
	for _, other := range s.Others(n)[:min(2, len(s.Nodes)-1)] {
		replicas = append(replicas, other.ID)
	}
	// A later change of these configs might fail, and a wiped disk may then take the only replica in the ISR.
	durable := map[string]string{"min.insync.replicas": "2", "flush.messages": "1"}
	topic, ok := s.scratchTopicWith(durable, bt.FreshName("objects"), replicas...)
	if !ok {
		return func() {}
	}
	spared, how := rand.IntN(2), corruptions()[bt.Pick("records", "footer", "cut", "missing")]
	putBack := func() {}
	s.bucket.OnPut(func(name string) {
		if !strings.Contains(name, tierformat.TopicPrefix(topic.ID)) {
			return
		}
		if spared--; spared == -1 {
			s.run.Counts["objects corrupted"]++
			s.corrupt(name, func(object []byte) []byte {
				intact := slices.Clone(object)
				putBack = func() { s.Check(objstore.PutBytes(context.Background(), s.bucket.Store, name, intact)) }
				return how(object)
			})
		}
	})
	s.configure(topic, "remote.storage.enable=true")
	if !fill {
		s.configure(topic, evictSoon...)
	}
	var acknowledged []string
	for i := range 4 {
		value := fmt.Sprint("record ", i)
		resp, _ := s.ask(n, bt.ProduceRequest(13, -1, topic, bt.Part{Records: bt.BatchOf(value).Encode()})).(*kmsg.ProduceResponse)
		if resp == nil {
			break
		} else if resp.Topics[0].Partitions[0].ErrorCode == 0 {
			acknowledged = append(acknowledged, value)
		}
		time.Sleep(time.Second)
	}
	s.repairs = slices.Insert(s.repairs, 0, func() { s.evictAndRead(topic, acknowledged, putBack) })
	if !fill {
		return func() {}
	}
	leaveRoom(1<<20, n)
	return func() { n.Disk().SetCapacity(0) }
}

// evictSoon are the configs under which all that is uploaded is evicted.
var evictSoon = []string{"remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=1000"}

// configure makes one attempt to set topic configs, given as NAME=VALUE.
func (s *simulation) configure(topic bt.Topic, configs ...string) (ok bool) {
	var changes []bt.ConfigChange
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		changes = append(changes, bt.Change(name, 0, &value))
	}
	resp, _ := s.ask(bt.Pick(s.Nodes...), bt.AlterTopicRequest(topic.Name, changes...)).(*kmsg.IncrementalAlterConfigsResponse)
	return resp != nil && resp.Resources[0].ErrorCode == 0
}

// evictedInOutage reports whether a node has evicted an offset of a topic by its receipt alone.
func (s *simulation) evictedInOutage(topic bt.Topic, offset int64) bool {
	line := regexp.MustCompile(`evicted early.* topic=` + topic.Name + ` .*offset=(\d+) store_down=(\w+)`)
	for _, n := range s.Nodes {
		// The first eviction beyond the offset has taken it.
		for _, found := range line.FindAllStringSubmatch(n.Log(), -1) {
			if end, _ := strconv.ParseInt(found[1], 10, 64); end > offset {
				if found[2] == "true" {
					return true
				}
				break
			}
		}
	}
	return false
}

// evictAndRead checks that a topic can be evicted in full, and that the store then serves the given values. An eviction in an outage
// cannot notice a bad object. Only after one may a read fail, and the operator then calls putBack, unless that is nil.
func (s *simulation) evictAndRead(topic bt.Topic, values []string, putBack func()) {
	s.Await("the topic is configured", func() bool { return s.configure(topic, evictSoon...) })
	var leader *bt.Node
	offset := func(which int64) int64 {
		resp, _ := s.ask(leader, bt.ListOffsetsRequest(topic, 0, which)).(*kmsg.ListOffsetsResponse)
		if resp == nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			return -1
		}
		return resp.Topics[0].Partitions[0].Offset
	}
	findLeader := func() bool {
		leader = s.Node(s.describe(topic.Name).Partitions[0].Leader)
		return leader != nil
	}
	s.Await("all records of "+topic.Name+" are evicted", func() bool {
		if !findLeader() {
			return false
		}
		end := offset(-1)
		return end >= int64(len(values)) && offset(checker.EarliestLocal) == end
	})
	missing, next := slices.Clone(values), int64(0)
	s.Await("the store serves all records of "+topic.Name, func() bool {
		if !findLeader() {
			return false
		}
		resp, _ := s.ask(leader, bt.FetchRequest(16, 100, topic, bt.FetchFrom{Offset: next})).(*kmsg.FetchResponse)
		if resp != nil && len(resp.Topics) > 0 {
			code := resp.Topics[0].Partitions[0].ErrorCode
			failed := code == kerr.KafkaStorageError.Code || code == kerr.CorruptMessage.Code
			if failed && putBack != nil && s.evictedInOutage(topic, next) {
				putBack()
			}
			var records []bt.Record
			records, next, _ = bt.Delivered(resp.Topics[0].Partitions[0], next)
			for _, r := range records {
				missing = slices.DeleteFunc(missing, func(value string) bool { return value == string(r.Value) })
			}
		}
		return len(missing) == 0
	})
}
