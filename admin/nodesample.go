package admin

import (
	"maps"
	"slices"
	"time"

	"millrace/admin/census"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/internal/sys"
	"millrace/node"
	"millrace/perf/diagnosis"
	"millrace/perf/proc"
)

// baseline holds a node's totals at the beginning of a window.
type baseline struct {
	at          time.Time
	cpu         cpuReading
	loops       []diagnosis.Loop
	disks       []diagnosis.Disk
	produce     diagnosis.ProduceTime
	connections int64
	admission   diagnosis.Admission
	followers   map[int32]*diagnosis.Follower
	clients     []node.ClientReading
	shards      map[*engine.Throughput]shardCounts
}

// readBaseline and sampleSince never wait for a disk, since a node whose disk hangs must still answer.
func (v *view) readBaseline() *baseline {
	return &baseline{
		at:          time.Now(),
		cpu:         readCPU(),
		loops:       census.LoopTotals(v.Net, v.MQTT),
		disks:       v.diskTotals(),
		produce:     v.produceSince(diagnosis.ProduceTime{}),
		connections: v.Net.ConnectionsTotal.Load(),
		admission:   v.admissionSince(diagnosis.Admission{}),
		followers:   v.followerTotals(),
		clients:     v.Clients.Read(nil),
		shards:      v.shardTotals(),
	}
}

// sampleSince returns what this node has done since a baseline.
func (v *view) sampleSince(before *baseline) diagnosis.Node {
	n := diagnosis.Node{
		State:       diagnosis.Measured,
		Seconds:     time.Since(before.at).Seconds(),
		Host:        hostName(),
		CPU:         readCPU().since(before.cpu),
		Loops:       census.LoopTotals(v.Net, v.MQTT),
		FixedLoops:  v.Config.NetLoops != 0,
		Disks:       v.diskTotals(),
		Produce:     v.produceSince(before.produce),
		Connections: v.Net.ConnectionsTotal.Load() - before.connections,
		Admission:   v.admissionSince(before.admission),
		Rejoins:     v.rejoinSamples(),
		Followers:   v.followersSince(before.followers),
		Outrun:      v.outrunTopics(),
		Space:       v.Capacity.Disks(),
	}
	for i := range min(len(n.Loops), len(before.loops)) { // MQTT's loops come last, and may start at any time.
		n.Loops[i].BusySeconds = min(n.Loops[i].BusySeconds-before.loops[i].BusySeconds, n.Seconds)
	}

	topics, cold := v.topicsSince(before.shards)
	n.Topics = topics
	n.Clients = v.clientSamples(v.Clients.Read(before.clients), cold.byTopic, &n)
	for i, store := range v.Dirs.Stores() {
		subtractDisk(&n.Disks[i], &before.disks[i])
		n.Disks[i].ColdReadBytes = cold.byStore[store]
	}
	return n
}

func (v *view) admissionSince(before diagnosis.Admission) diagnosis.Admission {
	return diagnosis.Admission{
		Open:              v.Net.ConnectionsOpen.Load(),
		Limit:             v.Net.ConnectionsMax.Load(),
		RefusedTotal:      v.Net.RefusedTotal.Load() - before.RefusedTotal,
		RefusedPerAddress: v.Net.RefusedPerAddress.Load() - before.RefusedPerAddress,
		RefusedRate:       v.Net.RefusedRate.Load() - before.RefusedRate,
	}
}

func (v *view) diskTotals() (disks []diagnosis.Disk) {
	for _, store := range v.Dirs.Stores() {
		m := store.Metrics()
		traffic, _ := store.DeviceTraffic()
		d := diagnosis.Disk{
			Directory:          escape.ID(store.Dir()),
			Device:             store.Device(),
			DeviceReadBytes:    traffic.ReadBytes,
			DeviceWrittenBytes: traffic.WrittenBytes,
			AppendedBytes:      m.AppendBytes.Load(),
			ThrottledWrites:    m.ThrottledWrites.Load(),
			PausedSeconds:      time.Duration(m.PausedWriteNanos.Load()).Seconds(),
			WaitSeconds:        time.Duration(m.DiskWaitNanos.Load()).Seconds(),
			Syncs:              m.SyncDuration.Count(),
			SyncSeconds:        float64(m.SyncDuration.Sum.Load()) * microsecond,
		}
		if !sys.Simulated {
			d.BusySeconds = proc.DeviceTime(d.Device).Seconds()
		}
		disks = append(disks, d)
	}
	return disks
}

func subtractDisk(d, before *diagnosis.Disk) {
	// The kernel's totals may wrap, or vanish with the device.
	d.BusySeconds = max(d.BusySeconds-before.BusySeconds, 0)
	d.DeviceReadBytes = max(d.DeviceReadBytes-before.DeviceReadBytes, 0)
	d.DeviceWrittenBytes = max(d.DeviceWrittenBytes-before.DeviceWrittenBytes, 0)

	d.AppendedBytes -= before.AppendedBytes
	d.ThrottledWrites -= before.ThrottledWrites
	d.PausedSeconds -= before.PausedSeconds
	d.WaitSeconds -= before.WaitSeconds
	d.Syncs -= before.Syncs
	d.SyncSeconds -= before.SyncSeconds
}

func (v *view) produceSince(before diagnosis.ProduceTime) diagnosis.ProduceTime {
	t := v.Kafka.ProduceTime()
	return diagnosis.ProduceTime{
		Requests:         v.Kafka.Metrics().Requests[0].Count.Load() - before.Requests,
		QueueSeconds:     t.Queue - before.QueueSeconds,
		WriteSeconds:     t.Write - before.WriteSeconds,
		FsyncSeconds:     t.Fsync - before.FsyncSeconds,
		FollowersSeconds: t.Followers - before.FollowersSeconds,
		ThrottleSeconds:  t.Throttle - before.ThrottleSeconds,
	}
}

// followerTotals returns the confirmations of every other broker.
func (v *view) followerTotals() map[int32]*diagnosis.Follower {
	all := map[int32]*diagnosis.Follower{}
	for _, b := range v.Image().Brokers() {
		if v.Clustered() && b.NodeID != v.ID {
			count, micros := v.Replication.Metrics.Confirmations.Of(b.NodeID)
			all[b.NodeID] = &diagnosis.Follower{ID: b.NodeID, Confirmations: count, ConfirmSeconds: float64(micros) * microsecond}
		}
	}
	return all
}

func (v *view) followersSince(before map[int32]*diagnosis.Follower) (followers []diagnosis.Follower) {
	all := v.followerTotals()
	if len(all) == 0 {
		return nil
	}

	for t := range v.Image().Topics {
		for i := range t.Partitions {
			progress, _ := v.Replication.Followers(model.ShardID{Topic: t.ID, Partition: int32(i)})
			for _, p := range progress {
				switch f := all[p.NodeID]; {
				case f == nil:
				case p.InSync:
					f.LagSeconds = max(f.LagSeconds, p.Lag.Seconds())
				default:
					f.OutOfSync++
				}
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(all)) {
		f := all[id]
		if old := before[id]; old != nil {
			f.Confirmations -= old.Confirmations
			f.ConfirmSeconds -= old.ConfirmSeconds
		}
		followers = append(followers, *f)
	}
	return followers
}

func (v *view) outrunTopics() (topics []string) {
	for _, b := range v.Backlogs() {
		topics = append(topics, b.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// microsecond is a microsecond in seconds.
const microsecond = 1e-6
