package cli

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/remote"
	"millrace/kafka/adminapi"
)

// readDirView holds the data directories of brokers, and the replicas in them.
type dirView struct {
	dirs     []*dataDir // by broker, and then in the broker's order
	replicas map[replicaName]storedReplica
	silent   map[int32]error // why a broker that was asked has reported nothing
	taken    time.Time
}

type dataDir struct {
	adminapi.DirectoryLoad
	broker           int32
	path             string
	failed, cordoned bool
	totalBytes       int64
	heldBytes        int64  // of its replicas, and of the copies that are being made there
	evictableBytes   int64  // the part of heldBytes that a filling disk could evict now
	unwritable       string // why it takes no writes now
	fileSystem       string // see adminapi.FileSystem
}

func (d *dataDir) open() bool { return !d.failed && !d.cordoned && d.unwritable == "" }

// space returns a name that is equal for directories that share their free space. Quotas can divide a file system.
func (d *dataDir) space() string {
	if d.fileSystem == "" {
		return fmt.Sprint(d.broker, d.Device, d.totalBytes)
	}
	return fmt.Sprint(d.fileSystem, d.totalBytes)
}

// storedReplica is a replica in its directory. future is the directory that it is being moved to, or nil.
type storedReplica struct {
	dir, future        *dataDir
	bytes, futureBytes int64
	evictableBytes     int64
	traffic            adminapi.ReplicaLoad
	metered            bool // The broker reports traffic.
}

// liveBrokers returns the brokers that are not fenced.
func (v *clusterView) liveBrokers() (ids []int32) {
	for _, b := range v.brokers {
		if !b.IsFenced {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}

func readDirView(ctx context.Context, s *remote.Session, brokers ...int32) *dirView {
	return describeDirs(ctx, s, brokers, adminapi.LoadTag)
}

// describeDirs asks brokers for their directories, and for the further reports that tags name.
func describeDirs(ctx context.Context, s *remote.Session, brokers []int32, tags ...uint32) *dirView {
	v := &dirView{replicas: map[replicaName]storedReplica{}, silent: map[int32]error{}, taken: time.Now()}
	requests := map[int32]*kmsg.DescribeLogDirsRequest{}
	for _, id := range brokers {
		requests[id] = kmsg.NewPtrDescribeLogDirsRequest()
		for _, tag := range tags {
			requests[id].UnknownTags.Set(tag, nil)
		}
	}
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err == nil {
			err = remote.Refusal(resp.(*kmsg.DescribeLogDirsResponse).ErrorCode, nil)
		}
		if err != nil {
			v.silent[id] = fmt.Errorf("broker %d does not describe its directories: %w", id, err)
			return
		}
		for _, dir := range resp.(*kmsg.DescribeLogDirsResponse).Dirs {
			v.add(id, &dir)
		}
	})
	slices.SortStableFunc(v.dirs, func(a, b *dataDir) int { return cmp.Compare(a.broker, b.broker) })
	return v
}

func (v *dirView) add(broker int32, in *kmsg.DescribeLogDirsResponseDir) {
	load, ok := adminapi.Load[adminapi.DirectoryLoad](&in.UnknownTags)
	if !ok { // Apache Kafka. Its directories of equal size may share a file system, and their room must not count twice.
		load = adminapi.DirectoryLoad{Device: uint64(in.TotalBytes), SpareBytes: in.UsableBytes}
	}
	dir := &dataDir{DirectoryLoad: load, broker: broker, path: in.Dir, failed: in.ErrorCode != 0, cordoned: in.IsCordoned,
		totalBytes: in.TotalBytes, fileSystem: adminapi.FileSystem(&in.UnknownTags), unwritable: adminapi.Unwritable(&in.UnknownTags)}
	v.dirs = append(v.dirs, dir)
	for _, t := range in.Topics {
		for _, p := range t.Partitions {
			name := replicaName{topicPartition{t.Topic, p.Partition}, broker}
			r := v.replicas[name]
			if p.IsFuture {
				r.future, r.futureBytes = dir, p.Size
			} else {
				r.dir, r.bytes = dir, p.Size
				r.evictableBytes = adminapi.EvictableBytes(&p.UnknownTags)
				dir.evictableBytes += r.evictableBytes
				r.traffic, r.metered = adminapi.Load[adminapi.ReplicaLoad](&p.UnknownTags)
			}
			v.replicas[name] = r
			dir.heldBytes += p.Size
		}
	}
}

func (v *dirView) of(broker int32) []*dataDir {
	return slices.DeleteFunc(slices.Clone(v.dirs), func(d *dataDir) bool { return d.broker != broker })
}

// answers reports whether a broker has described its directories.
func (v *dirView) answers(broker int32) bool {
	return slices.ContainsFunc(v.dirs, func(d *dataDir) bool { return d.broker == broker })
}

// accepts reports whether a broker has a directory for new replicas.
func (v *dirView) accepts(broker int32) bool {
	return slices.ContainsFunc(v.dirs, func(d *dataDir) bool { return d.broker == broker && d.open() })
}

// size returns the bytes that a partition needs on disk at its leader, or else at its largest replica that is known.
func (v *dirView) size(p partitionView) (bytes int64) {
	for _, id := range p.Replicas {
		r := v.replicas[replicaName{p.topicPartition, id}]
		if id == p.Leader && r.dir != nil {
			return r.bytes - r.evictableBytes
		}
		bytes = max(bytes, r.bytes-r.evictableBytes)
	}
	return bytes
}

// toCopy estimates the bytes that a partition's future replicas still lack.
func (v *dirView) toCopy(p partitionView, replicas []int32) (bytes int64) {
	whole := v.replicas[replicaName{p.topicPartition, p.Leader}].bytes
	for _, id := range except(replicas, p.ISR...) {
		bytes += max(0, whole-v.replicas[replicaName{p.topicPartition, id}].bytes)
	}
	return bytes
}

// find returns the directory that a user has named.
func (v *dirView) find(broker int32, name string) (*dataDir, error) {
	var paths []string
	for _, d := range v.of(broker) {
		if d.path == path.Clean(name) {
			return d, nil
		}
		paths = append(paths, d.path)
	}
	return nil, cmp.Or(v.silent[broker], fmt.Errorf("node %d has no data directory %s; it has %s", broker, name, strings.Join(paths, ", ")))
}

// checkUp fails unless a node that a user has named is running.
func (v *clusterView) checkUp(id int32) error {
	switch {
	case !v.registered(id):
		return fmt.Errorf("the cluster has no node %d; `millrace cluster status` lists its nodes", id)
	case !v.up(id):
		return fmt.Errorf("node %d is down: start it first, or run `millrace cluster remove %d` if it is gone for good", id, id)
	}
	return nil
}

// configureBroker sets a dynamic config at the broker itself, which alone can check its directories. An empty value deletes it.
func configureBroker(ctx context.Context, s *remote.Session, id int32, name, value string) (err error) {
	c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete}
	if value != "" {
		c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(id),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{c},
	}}}
	remote.RequestEach(ctx, s, map[int32]kmsg.Request{id: req}, func(_ int32, resp kmsg.Response, failed error) {
		if err = failed; err == nil {
			for _, r := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
				err = remote.Refusal(r.ErrorCode, r.ErrorMessage)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("set %s of broker %d: %w", name, id, err)
	}
	return nil
}
