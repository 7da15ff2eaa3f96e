package healing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/node/rpc"
)

const (
	reportQuery rpc.Query[struct{}, controller.Report] = "healing.report"
	placeQuery  rpc.Query[arrival, struct{}]           = "healing.place"
)

// arrival names the directory for a replica that a node is about to get.
type arrival struct {
	Topic     model.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	Dir       string        `json:"dir"`
}

// survey asks all live nodes for their reports.
func (s *Service) survey(ctx context.Context, image *cluster.Image) controller.Survey {
	survey := controller.Survey{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, b := range image.Brokers() {
		if b.Fenced {
			continue
		}
		asking.Go(func() {
			if report, err := reportQuery.Ask(ctx, s.o.RPC, b.NodeID, struct{}{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				survey[b.NodeID] = report
			}
		})
	}
	asking.Wait()
	return survey
}

// report waits for no disk, since one that hangs is what it may have to report.
func (s *Service) report(ctx context.Context, _ struct{}) (controller.Report, error) {
	r := controller.Report{Version: s.o.Version, PartitionLimit: s.o.PartitionLimit()}
	stores := s.o.Dirs.Stores()
	unwritable := s.o.Dirs.Unwritable(ctx)
	for i, store := range stores {
		spare, total := store.LastSpace()
		cordoned, _ := s.o.Dirs.Cordoned(store)
		fileSystem := cmp.Or(store.FileSystem(), fmt.Sprint(s.o.NodeID, store.Device()))
		r.Dirs = append(r.Dirs, controller.Directory{
			Path:       store.Dir(),
			FileSystem: fmt.Sprint(fileSystem, "/", total), // Quotas can divide a file system.
			Cordoned:   cordoned,
			Failed:     unwritable[i] != nil,
			SpareBytes: spare,
			Replicas:   map[string][]controller.Replica{},
		})
	}

	evictable := s.o.Evictable(ctx)
	image := s.o.Image()
	for topic := range image.Topics {
		for i, p := range topic.Partitions {
			if !slices.Contains(p.Replicas, s.o.NodeID) {
				continue
			}
			shard := s.o.Dirs.Shard(model.ShardID{Topic: topic.ID, Partition: int32(i)})
			if shard == nil {
				continue
			}
			if at := slices.Index(stores, shard.Store()); at >= 0 {
				replicas := r.Dirs[at].Replicas
				replicas[topic.Name] = append(replicas[topic.Name], controller.Replica{
					Partition:      int32(i),
					Bytes:          shard.Reader().DiskBytes(),
					EvictableBytes: evictable[shard.ID()],
					End:            shard.State().LogEnd,
					Damaged:        len(shard.Damage()) > 0,
				})
			}
		}
	}
	return r, nil
}

// announceDirs tells nodes with several directories where the plan has room for their new replicas. One that does not hear it
// chooses by itself, and the move is cancelled if it does not fit there.
func (s *Service) announceDirs(ctx context.Context, moves []controller.Move) {
	var asking sync.WaitGroup
	for _, m := range moves {
		for nodeID, dir := range m.Dirs {
			asking.Go(func() { _, _ = placeQuery.Ask(ctx, s.o.RPC, nodeID, arrival{m.ID.Topic, m.ID.Partition, dir}) })
		}
	}
	asking.Wait()
}

func (s *Service) place(_ context.Context, a arrival) (struct{}, error) {
	for _, store := range s.o.Dirs.Stores() {
		if store.Dir() == a.Dir {
			s.o.Dirs.Prefer(model.ShardID{Topic: a.Topic, Partition: a.Partition}, store)
		}
	}
	return struct{}{}, nil
}
