package cli

import (
	"context"
	"fmt"
	"slices"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/kafka/adminapi"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// planner connects a placement.Plan to a cluster. It plans on top of the moves in progress, so that an interrupted command can be
// repeated.
type planner struct {
	*placement.Plan
	*clusterView
	planOptions
	dirs    *dirView
	budgets placement.Budgets

	disks   []placement.Disk
	dirsOf  [][]*dataDir // by disk
	diskOf  map[*dataDir]int
	drained *dataDir // It counts as cordoned. nil unless planOptions names one.
}

type planOptions struct {
	roomFlags
	byLoad  bool // Sizes and free space count as they are now, without regard to what the brokers could free.
	traffic map[topicPartition]placement.Traffic
	drain   *drain
}

// pins reports whether self-healing must leave the result alone. It goes by counts, and would undo a balance by load.
func (o planOptions) pins() bool { return o.byLoad && o.drain == nil }

func newPlanner(ctx context.Context, s *remote.Session, o planOptions) (*planner, error) {
	v, err := currentView(ctx, s)
	if err != nil {
		return nil, err
	}
	budgets, err := clusterReport[cluster.Room](ctx, s, adminapi.TagRooms)
	if err != nil {
		return nil, err
	}
	tags := []uint32{adminapi.LoadTag, adminapi.UnwritableTag}
	if !o.byLoad {
		tags = append(tags, adminapi.EvictableTag)
	}
	dirs := describeDirs(ctx, s, v.liveBrokers(), tags...)

	pl := &planner{clusterView: v, planOptions: o, dirs: dirs, budgets: budgets}
	if o.drain != nil {
		if err := v.checkUp(o.drain.Node); err != nil {
			return nil, err
		}
		if pl.drained, err = dirs.find(o.drain.Node, o.drain.Directory); err != nil {
			return nil, err
		}
	}
	pl.begin()
	return pl, nil
}

// begin starts the plan from what the cluster has reported.
func (pl *planner) begin() {
	pl.findDisks()
	partitions := make([]placement.Partition, len(pl.partitions))
	for i, p := range pl.partitions {
		partitions[i] = placement.Partition{Topic: p.Topic, Replicas: p.target(), Removing: p.Removing, ISR: p.ISR, ELR: p.ELR,
			Bytes: pl.dirs.size(p), Traffic: pl.traffic[p.topicPartition]}
		for _, id := range partitions[i].Replicas {
			partitions[i].Disks = append(partitions[i].Disks, pl.locate(p, id))
		}
	}

	pl.Plan = placement.New(placement.Cluster{Brokers: pl.placementBrokers(), Disks: pl.disks, Partitions: partitions, Budgets: pl.budgets})
	pl.FewerRacks = pl.fewerRacks
}

func (v *clusterView) placementBrokers() (brokers []placement.Broker) {
	for _, b := range v.brokers {
		brokers = append(brokers, placement.Broker{ID: b.NodeID, Rack: base.Deref(b.Rack)})
	}
	return brokers
}

// findDisks makes a disk of each directory, or of the open directories of a broker that share a file system.
func (pl *planner) findDisks() {
	open := func(d *dataDir) bool {
		if pl.drained != nil && pl.drained.broker == d.broker { // A node in maintenance can still move replicas between its own disks.
			return d.open() && d != pl.drained
		}
		return d.open() && !pl.inMaintenance(d.broker)
	}
	pl.diskOf = map[*dataDir]int{}
	for _, d := range pl.dirs.dirs {
		i := slices.IndexFunc(pl.dirsOf, func(group []*dataDir) bool {
			return open(d) && open(group[0]) && group[0].broker == d.broker && group[0].Device == d.Device
		})
		if i < 0 {
			i = len(pl.dirsOf)
			pl.dirsOf = append(pl.dirsOf, nil)
		}
		pl.diskOf[d] = i
		pl.dirsOf[i] = append(pl.dirsOf[i], d)
	}

	for _, group := range pl.dirsOf {
		first := group[0]
		neighbours := slices.DeleteFunc(slices.Clone(pl.dirs.dirs), func(d *dataDir) bool { return d.space() != first.space() })
		room := pl.roomOf(first, neighbours)
		disk := placement.Disk{Broker: first.broker, Open: open(first), Failed: first.failed, Capacity: room, Room: room,
			FileSystem: first.space()}
		for _, d := range group {
			disk.Capacity += d.heldBytes + d.ReclaimableBytes
		}
		pl.disks = append(pl.disks, disk)
	}
}

// locate returns the disk that a replica is on or on its way to, and adds what it has yet to copy to that disk's pending bytes.
func (pl *planner) locate(p partitionView, broker int32) (disk int) {
	r := pl.dirs.replicas[replicaName{p.topicPartition, broker}]
	dir, there := r.dir, r.bytes
	if r.future != nil {
		dir, there = r.future, r.futureBytes
	}
	if dir == nil {
		if d := pl.drained; d != nil && d.failed && d.broker == broker {
			return pl.diskOf[d] // A failed directory lists nothing, so it has what its broker's others lack.
		}
		return placement.UnknownDisk
	}

	if r.future != nil || !slices.Contains(p.ISR, broker) {
		pl.disks[pl.diskOf[dir]].Pending += max(pl.dirs.size(p)-there, 0)
	}
	return pl.diskOf[dir]
}

// moves returns the planned and the running moves of the chosen partitions.
func (pl *planner) moves(chosen func(partitionView) bool) ([]move, error) {
	moves := []move{}
	for i, p := range pl.partitions {
		switch to := pl.Replicas(i); {
		case !chosen(p) || !p.moving() && slices.Equal(to, p.Replicas):
		case p.Leader < 0:
			return nil, fmt.Errorf("%s is offline, and its last clean replica would be lost or cannot be copied: start its brokers %v, "+
				"accept a loss with `millrace topic elect %s --unclean`, or delete the topic", p.label(), p.Replicas, p.Topic)
		default:
			moves = append(moves, move{topicPartition: p.topicPartition, From: p.origin(), To: to, Bytes: pl.dirs.toCopy(p, to),
				pins: pl.pins()})
		}
	}
	return moves, nil
}

// arrivals returns the directories of the new replicas that bring records to a broker with several disks. The broker's own choice
// would take no account of their size.
func (pl *planner) arrivals() (arrivals []dirMove) {
	disks := map[int32]int{}
	for _, d := range pl.disks {
		if d.Open {
			disks[d.Broker]++
		}
	}
	for _, d := range pl.dirs.dirs {
		if d.unwritable != "" { // The broker may not know yet, and would choose it.
			disks[d.broker]++
		}
	}

	moves := pl.dirMoves(func(p partitionView) bool { return pl.dirs.size(p) > 0 })
	for _, m := range moves {
		if m.From == "" && disks[m.Broker] > 1 {
			arrivals = append(arrivals, m)
		}
	}
	return arrivals
}

// dirMoves returns the planned and the running moves between directories of the chosen partitions, and the directories of
// their new replicas on brokers that have a choice.
func (pl *planner) dirMoves(chosen func(partitionView) bool) []dirMove {
	moves := []dirMove{}
	for i, p := range pl.partitions {
		if !chosen(p) {
			continue
		}
		for _, id := range pl.Replicas(i) {
			disk := pl.Disk(i, id)
			if disk == placement.UnknownDisk {
				continue
			}
			r, planned := pl.dirs.replicas[replicaName{p.topicPartition, id}], pl.dirsOf[disk]
			m := dirMove{topicPartition: p.topicPartition, Broker: id}
			switch {
			case r.future == nil && slices.Contains(planned, r.dir):
				continue
			case r.dir == nil && (slices.Contains(p.Replicas, id) || len(pl.dirs.of(id)) == 1):
				continue
			case r.dir == nil:
				m.To = planned[i%len(planned)].path
			case slices.Contains(planned, r.future):
				m.From, m.To, m.Bytes = r.dir.path, r.future.path, max(r.bytes-r.futureBytes, 0)
			case slices.Contains(planned, r.dir):
				m.From, m.To = r.dir.path, r.dir.path
			default:
				m.From, m.To, m.Bytes = r.dir.path, planned[i%len(planned)].path, r.bytes
			}
			moves = append(moves, m)
		}
	}
	return moves
}
