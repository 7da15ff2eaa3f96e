package adminapi

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DescribeLogDirs (35), versions 0 to 5 (KIP-113; v4 volume sizes, KIP-827; v5 cordoned directories, KIP-1066). A failed
// directory has KAFKA_STORAGE_ERROR and, as in Kafka, no partitions. Partitions that are not on this broker are left out,
// because the response has no error code per partition.

// DescribeLogDirs asks the file systems for the size of their volumes.
func (s *Service) DescribeLogDirs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	d := logDirs{service: s, at: make(map[*engine.Store]int)}
	_, d.loads = call.Tagged(&req.UnknownTags, LoadTag)
	if _, asked := call.Tagged(&req.UnknownTags, EvictableTag); asked {
		d.evictable = s.node.Tier.Evictable(context.Background())
	}
	unwritable := make([]error, len(s.node.Dirs.Stores()))
	if _, asked := call.Tagged(&req.UnknownTags, UnwritableTag); asked {
		unwritable = s.node.Dirs.Unwritable(context.Background())
	}
	disks := s.node.Dirs.Disks()
	for i, store := range s.node.Dirs.Stores() {
		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.Dir, dir.IsCordoned = disks[i].Directory, disks[i].Cordoned
		dir.TotalBytes, dir.UsableBytes = disks[i].TotalBytes, disks[i].FreeBytes
		if store.Failed() != nil {
			dir.ErrorCode, dir.TotalBytes, dir.UsableBytes = errcode.KafkaStorageError, -1, -1
		} else {
			d.at[store] = i
		}
		if d.loads {
			setDirectoryLoad(&dir.UnknownTags, store, cmp.Or(store.Unwritable(), unwritable[i]))
		}
		d.list = append(d.list, dir)
	}
	image := s.node.Image()
	if req.Topics == nil {
		if !r.Reserve(image.PartitionCount()) {
			return nil
		}
		image.Topics(func(t *cluster.Topic) bool {
			for i := range t.Partitions {
				d.add(t, int32(i))
			}
			return true
		})
	}
	var done call.Seen[call.PartitionName]
	for i := range req.Topics {
		in := &req.Topics[i]
		t := image.TopicByName([]byte(in.Topic))
		if t == nil {
			continue
		}
		for _, p := range in.Partitions {
			if t.Partition(p) != nil && !done.Again(call.PartitionName{Topic: in.Topic, Partition: p}) {
				d.add(t, p)
			}
		}
	}
	resp.Dirs = d.list
	s.takeUploadStep(r, req, resp)
	s.addTierReports(image, req, resp)
	s.addDamageReports(req, resp)
	return resp
}

// logDirs puts partitions under the directories that they are in.
type logDirs struct {
	service *Service
	list    []kmsg.DescribeLogDirsResponseDir
	at      map[*engine.Store]int // The index in list of each healthy directory.
	loads   bool                  // The request has LoadTag.

	evictable map[model.ShardID]int64 // nil unless the request has EvictableTag
}

func (d *logDirs) add(t *cluster.Topic, partition int32) {
	sh := d.service.node.Replica(t.ID, partition)
	if sh == nil {
		return
	}
	// The move is read first. In the other order, one that ends in between would seem to have failed.
	to, progress := d.service.node.Dirs.Moving(sh.ID())
	sh = sh.Current()
	current := kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: partition, Size: sh.Reader().DiskBytes()}
	if d.loads {
		setReplicaLoad(&current.UnknownTags, sh)
	}
	if bytes := d.evictable[sh.ID()]; bytes > 0 {
		current.UnknownTags.Set(EvictableTag, binary.BigEndian.AppendUint64(nil, uint64(bytes)))
	}
	d.put(sh.Store(), t, current)
	if to != nil && to != sh.Store() {
		lag := max(sh.State().LogEnd-progress.Next.Load(), 0)
		d.put(to, t, kmsg.DescribeLogDirsResponseDirTopicPartition{
			Partition: partition, Size: progress.Bytes.Load(), OffsetLag: lag, IsFuture: true,
		})
	}
}

func (d *logDirs) put(store *engine.Store, t *cluster.Topic, p kmsg.DescribeLogDirsResponseDirTopicPartition) {
	at, ok := d.at[store]
	if !ok {
		return
	}
	dir := &d.list[at]
	if n := len(dir.Topics); n == 0 || dir.Topics[n-1].Topic != t.Name {
		topic := kmsg.NewDescribeLogDirsResponseDirTopic()
		topic.Topic = t.Name
		dir.Topics = append(dir.Topics, topic)
	}
	topic := &dir.Topics[len(dir.Topics)-1]
	topic.Partitions = append(topic.Partitions, p)
}
