package controller

import (
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// Survey holds the reports of the brokers that have answered.
type Survey map[int32]Report

// Report is what a plan needs to know of a broker, beyond the cluster state.
type Report struct {
	Version        string      `json:"version"`
	PartitionLimit int64       `json:"partition_limit"` // its partition budget in bytes
	Dirs           []Directory `json:"dirs"`
}

// Directory is a data directory with its replicas.
type Directory struct {
	Path       string               `json:"path"`
	FileSystem string               `json:"file_system"` // Equal for directories that share their space, also on different brokers.
	Cordoned   bool                 `json:"cordoned"`
	Failed     bool                 `json:"failed"` // It takes no writes now, for another reason than a lack of space.
	SpareBytes int64                `json:"spare_bytes"`
	Replicas   map[string][]Replica `json:"replicas"` // by topic
}

// Replica is one log. Its keys are short, since a report may list tens of thousands.
type Replica struct {
	Partition      int32 `json:"p"`
	Bytes          int64 `json:"b,omitempty"`
	EvictableBytes int64 `json:"e,omitempty"`
	End            int64 `json:"o,omitempty"` // its log end offset
	Damaged        bool  `json:"d,omitempty"`
}

// layout is the planner's input, made from an image and a survey.
type layout struct {
	placement.Cluster
	survey Survey
	ids    []model.ShardID            // by partition
	dirs   []*Directory               // by disk
	usage  map[string]placement.Usage // by file system
	logs   map[replicaID]storedLog
}

type replicaID struct {
	model.ShardID
	broker int32
}

type storedLog struct {
	*Replica
	disk int // an index into layout.Disks
}

// newLayout describes the cluster to the planner. A plan needs restrict first.
func newLayout(image *cluster.Image, survey Survey) *layout {
	l := &layout{survey: survey, usage: map[string]placement.Usage{}, logs: make(map[replicaID]storedLog, 3*image.PartitionCount())}
	l.Budgets = placement.Budgets{}

	footprint := image.Footprint()
	for _, b := range image.Brokers() {
		l.Brokers = append(l.Brokers, placement.Broker{ID: b.NodeID, Rack: b.Rack})
		report := survey[b.NodeID]
		if report.PartitionLimit > 0 {
			l.Budgets[b.NodeID] = cluster.Room{Limit: report.PartitionLimit, Used: footprint.On(b.NodeID)}
		}
		for i := range report.Dirs {
			l.addDisk(image, b.NodeID, &report.Dirs[i])
		}
	}

	for topic := range image.Topics {
		for i := range topic.Partitions {
			l.addPartition(topic, int32(i))
		}
	}
	return l
}

// addDisk adds a directory as a disk, and counts its replicas towards the usage of its file system. It skips the replicas of
// unknown topics.
func (l *layout) addDisk(image *cluster.Image, broker int32, dir *Directory) {
	usage := l.usage[dir.FileSystem]
	for name, replicas := range dir.Replicas {
		topic := image.TopicByName([]byte(name))
		if topic == nil {
			continue
		}
		for i, r := range replicas {
			id := model.ShardID{Topic: topic.ID, Partition: r.Partition}
			l.logs[replicaID{ShardID: id, broker: broker}] = storedLog{Replica: &replicas[i], disk: len(l.Disks)}
			usage.Held += r.Bytes
			usage.Evictable += r.EvictableBytes
		}
	}
	l.usage[dir.FileSystem] = usage

	open := !dir.Cordoned && !dir.Failed
	l.dirs = append(l.dirs, dir)
	l.Disks = append(l.Disks, placement.Disk{Broker: broker, Open: open, Failed: dir.Failed, FileSystem: dir.FileSystem})
}

// addPartition adds a partition with the size that its leader reports. What its out-of-sync replicas have yet to copy counts as
// pending on their disks. A partition whose size is unknown is not moved.
func (l *layout) addPartition(topic *cluster.Topic, index int32) {
	id := model.ShardID{Topic: topic.ID, Partition: index}
	p := topic.Partition(index)
	part := placement.Partition{Topic: topic.Name, Replicas: p.Target(), Removing: p.Removing(), ISR: p.ISR, ELR: p.ELR()}
	leader, sized := l.logs[replicaID{ShardID: id, broker: p.Leader}]
	if sized {
		part.Bytes = leader.Bytes - leader.EvictableBytes
	}
	part.Fixed = !sized

	for _, broker := range part.Replicas {
		log, found := l.logs[replicaID{ShardID: id, broker: broker}]
		if !found {
			part.Disks = append(part.Disks, placement.UnknownDisk)
			continue
		}
		part.Disks = append(part.Disks, log.disk)
		if !slices.Contains(p.ISR, broker) {
			l.Disks[log.disk].Pending += max(part.Bytes-log.Bytes, 0)
		}
	}

	l.ids = append(l.ids, id)
	l.Partitions = append(l.Partitions, part)
}

// restrict closes the disks and fixes the partitions that a task must leave alone. Each disk keeps the fraction keepFree of its space
// free.
func (l *layout) restrict(r *review, t task, keepFree float64) {
	for i := range l.Disks {
		disk := &l.Disks[i]
		disk.Open = disk.Open && !r.closed(diskName{broker: disk.Broker, path: l.dirs[i].Path})
		disk.Room = l.room(i, keepFree)
	}

	barred := map[model.ShardID][]int32{}
	for id := range r.undeletable {
		barred[id.ShardID] = append(barred[id.ShardID], id.broker)
	}
	for i, id := range l.ids {
		l.Partitions[i].Barred = barred[id]
		_, p := r.image.Partition(id)
		// If a replica that stays is damaged, the one that would leave may have the only intact copy.
		staysDamaged := func(broker int32) bool {
			log, found := l.logs[replicaID{ShardID: id, broker: broker}]
			return found && log.Damaged && !r.overdue(id, broker)
		}
		if !r.allows(t, id, p) || slices.ContainsFunc(p.Replicas, staysDamaged) {
			l.Partitions[i].Fixed = true
		}
	}
}

// room returns the bytes that may be added to a disk if the fraction keepFree of its file system's usable space must stay free.
func (l *layout) room(disk int, keepFree float64) int64 {
	usage := l.usage[l.dirs[disk].FileSystem]
	usage.Spare = l.dirs[disk].SpareBytes
	return usage.Room(usage.Part(keepFree))
}

// refusal returns why the disk of a new replica cannot take the copies in progress, or "". That it takes no writes counts only if
// the copy has been idle for long, since a cancellation throws away all that was copied.
func (l *layout) refusal(id replicaID, idle bool) string {
	log, found := l.logs[id]
	switch {
	case !found, l.Disks[log.disk].Failed && !idle:
		return ""
	case l.Disks[log.disk].Failed:
		return fmt.Sprintf("%s of node %d takes no writes", l.dirs[log.disk].Path, id.broker)
	case l.room(log.disk, keepFreeToGoOn) < l.Disks[log.disk].Pending:
		return fmt.Sprintf("%s of node %d is filling up", l.dirs[log.disk].Path, id.broker)
	}
	return ""
}

// dirsFor returns the planned directories on those brokers that have several.
func (l *layout) dirsFor(brokers []int32, diskOn func(broker int32) int) (dirs map[int32]string) {
	for _, id := range brokers {
		if len(l.survey[id].Dirs) < 2 {
			continue
		}
		if dirs == nil {
			dirs = map[int32]string{}
		}
		dirs[id] = l.dirs[diskOn(id)].Path
	}
	return dirs
}
