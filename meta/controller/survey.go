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
	Failed     bool                 `json:"failed"`
	SpareBytes int64                `json:"spare_bytes"`
	Replicas   map[string][]Replica `json:"replicas"` // by topic
}

// Replica is one log. Its keys are short, since a report may list tens of thousands.
type Replica struct {
	Partition      int32 `json:"p"`
	Bytes          int64 `json:"b,omitempty"`
	EvictableBytes int64 `json:"e,omitempty"`
	Damaged        bool  `json:"d,omitempty"`
}

// doubt returns why the survey is no basis for new moves, or "".
func (s Survey) doubt(image *cluster.Image) string {
	var first *cluster.Broker
	for _, b := range image.Brokers() {
		report, answered := s[b.NodeID]
		switch {
		case b.Fenced:
		case !answered:
			return fmt.Sprintf("node %d does not report on its disks", b.NodeID)
		case first == nil:
			first = b
		case report.Version != s[first.NodeID].Version || b.LevelMax != first.LevelMax:
			return fmt.Sprintf("nodes %d and %d run different releases", first.NodeID, b.NodeID)
		}
	}
	return ""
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

// newLayout describes the cluster to the planner. The closed brokers accept no replicas, each disk keeps the fraction keepFree of
// its space free, and only the partitions that movable accepts may move.
func newLayout(image *cluster.Image, survey Survey, closed []int32, keepFree float64, movable func(*cluster.Partition) bool) *layout {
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
			l.addDisk(image, b.NodeID, &report.Dirs[i], slices.Contains(closed, b.NodeID))
		}
	}

	// Disks may share a file system, so their room is known only once all have been added.
	for i := range l.Disks {
		l.Disks[i].Room = l.room(i, keepFree)
	}

	for topic := range image.Topics {
		for i := range topic.Partitions {
			l.addPartition(topic, int32(i), movable(&topic.Partitions[i]))
		}
	}
	return l
}

// addDisk adds a directory as a disk, and counts its replicas towards the usage of its file system. It skips the replicas of
// unknown topics. closed means that the broker accepts no new replicas.
func (l *layout) addDisk(image *cluster.Image, broker int32, dir *Directory, closed bool) {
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

	open := !closed && !dir.Cordoned && !dir.Failed
	l.dirs = append(l.dirs, dir)
	l.Disks = append(l.Disks, placement.Disk{Broker: broker, Open: open, Failed: dir.Failed, FileSystem: dir.FileSystem})
}

// addPartition adds a partition with the size that its leader reports. What its out-of-sync replicas have yet to copy counts as
// pending on their disks. A partition whose size is unknown, or that has a damaged replica, is not moved.
func (l *layout) addPartition(topic *cluster.Topic, index int32, movable bool) {
	id := model.ShardID{Topic: topic.ID, Partition: index}
	p := topic.Partition(index)
	part := placement.Partition{Topic: topic.Name, Replicas: p.Target(), Removing: p.Removing(), ISR: p.ISR, ELR: p.ELR()}
	leader, sized := l.logs[replicaID{ShardID: id, broker: p.Leader}]
	if sized {
		part.Bytes = leader.Bytes - leader.EvictableBytes
	}
	part.Fixed = !movable || !sized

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
		if log.Damaged { // The replica that would leave may have the only intact copy.
			part.Fixed = true
		}
	}

	l.ids = append(l.ids, id)
	l.Partitions = append(l.Partitions, part)
}

// room returns the bytes that may be added to a disk if the fraction keepFree of its file system's usable space must stay free.
func (l *layout) room(disk int, keepFree float64) int64 {
	usage := l.usage[l.dirs[disk].FileSystem]
	usage.Spare = l.dirs[disk].SpareBytes
	return usage.Room(usage.Share(keepFree))
}

// cramped reports whether the disk of a new replica has failed, or lacks room for the copies in progress.
func (l *layout) cramped(id model.ShardID, broker int32) bool {
	log, found := l.logs[replicaID{ShardID: id, broker: broker}]
	if !found {
		return false
	}
	disk := &l.Disks[log.disk]
	return disk.Failed || l.room(log.disk, keepFreeToGoOn) < disk.Pending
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
