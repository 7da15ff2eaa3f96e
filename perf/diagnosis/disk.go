package diagnosis

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
)

const (
	// diskSaturated is lower than cpuSaturated, because writeback pauses between its batches.
	diskSaturated = 0.8
	// pausedMin is the fraction of the time in paused writes that shows saturation where the device's counters are unknown.
	pausedMin = 0.5
	// fsyncSlowSeconds is several times what an SSD or a cloud volume needs.
	fsyncSlowSeconds = 0.01
	// fsyncBytesMax is the size beyond which the time of an fsync is put down to the disk's throughput, and not to its latency.
	fsyncBytesMax = 1 << 20
	// coldFractionMin is the fraction of a saturated disk's bytes from which its readers are blamed.
	coldFractionMin = 1.0 / 3
)

// syncsEagerly reports whether a disk is busy only because group commit starts an fsync as soon as the last one has ended. More
// load would make those fsyncs larger, so the disk's busy time says nothing about its headroom.
func (n *Node) syncsEagerly(d Disk) bool {
	quick := d.Syncs > 0 && ratio(d.SyncSeconds, d.Syncs) < fsyncSlowSeconds
	small := ratio(d.AppendedBytes+d.ColdReadBytes, d.Syncs) < fsyncBytesMax/4
	return quick && small && d.SyncSeconds >= d.BusySeconds/2 && n.fraction(d.WaitSeconds) < pausedMin
}

func (a *analysis) disks() (found []Finding) {
	catchUp := slices.ContainsFunc(a.measured, (*Node).catchingUp)
	slowLinks, _ := a.slowLinks()
	for _, n := range a.measured {
		readers := rank([]*Node{n}, func(f Flow) int64 { return f.ColdBytes })
		for _, d := range n.Disks {
			if d.BusySeconds > 0 {
				// The broker counts a range again if a reader asks for it while it is being read ahead.
				d.ColdReadBytes = min(d.ColdReadBytes, d.DeviceReadBytes)
			}
			busy := n.fraction(d.BusySeconds) >= diskSaturated && !n.syncsEagerly(d)
			saturated := busy || (d.ThrottledWrites > 0 && n.fraction(d.PausedSeconds) >= pausedMin)
			reading := ratio(d.ColdReadBytes, d.ColdReadBytes+d.AppendedBytes) >= coldFractionMin
			byConsumers := readers.sum() >= coldFractionMin*n.rate(d.ColdReadBytes)
			waiting := n.waitingForSyncs(d, slowLinks)

			switch {
			case n.catchingUp():
			case saturated && reading && byConsumers && d.AppendedBytes > 0:
				found = append(found, a.coldReads(n, d, readers))
			case saturated && reading && catchUp: // A restarted follower reads what it has missed.
			case n.syncsSlowly(d):
				found = append(found, a.slowLeaderFsync(n, d))
			case n.boundByLatency(d) && (saturated || len(waiting) > 0):
				found = append(found, a.slowFollowerFsync(n, d, waiting))
			case saturated:
				found = append(found, a.saturatedDisk(n, d, readers))
			}
		}
	}
	return found
}

// syncsSlowly reports whether producers wait for small fsyncs that take long.
func (n *Node) syncsSlowly(d Disk) bool {
	if ratio(d.SyncSeconds, d.Syncs) < fsyncSlowSeconds || ratio(d.AppendedBytes, d.Syncs) > fsyncBytesMax || d.AppendedBytes == 0 {
		return false
	}
	awaited := ratio(n.Produce.FsyncSeconds, n.Produce.unthrottledSeconds()) >= 0.25
	// A few slow ones do not limit a load.
	return awaited && n.fraction(n.Produce.FsyncSeconds) >= 0.25
}

// boundByLatency reports whether a disk's time goes to slow fsyncs, while all processes together move few bytes.
func (n *Node) boundByLatency(d Disk) bool {
	bytes := max(d.AppendedBytes+d.ColdReadBytes, d.DeviceWrittenBytes+d.DeviceReadBytes)
	slow := ratio(d.SyncSeconds, d.Syncs) >= fsyncSlowSeconds
	small := d.AppendedBytes > 0 && ratio(bytes, d.Syncs) < fsyncBytesMax/4
	return slow && small && d.SyncSeconds >= d.BusySeconds/2 && n.fraction(d.SyncSeconds) >= 0.25
}

// waitingForSyncs returns the slow links to a follower whose time its fsyncs explain. A record waits for the fsync in progress and
// then for its own, and each may be of several files.
func (n *Node) waitingForSyncs(d Disk, slow []link) []link {
	return slices.DeleteFunc(slices.Clone(slow), func(l link) bool { return l.follower != n.ID || l.seconds > 4*ratio(d.SyncSeconds, d.Syncs) })
}

func (a *analysis) coldReads(n *Node, d Disk, readers ranking) Finding {
	reader := readers.first()
	busy := n.fraction(d.BusySeconds)
	f := Finding{
		Cause: ColdReads, Nodes: []int32{n.ID}, severity: busy,
		Subject: fmt.Sprintf("the cold reads of %s on %s", reader, a.name(n.ID)),
		Text: sentence("the disk of %s (%s) is %s busy: consumers that are behind read %s from it, beside %s of appends.",
			a.name(n.ID), d.Directory, percent(busy), byteRate(n.rate(d.ColdReadBytes)), byteRate(n.rate(d.AppendedBytes))) +
			readers.blame("the reads"),
		Advice: "It ends when the consumer has caught up. To free the disk now, give it a quota, which must exceed what its topics " +
			"take in. More memory keeps more of the log in the page cache.",
	}

	if a.mayBeShared(reader) {
		f.Advice += " A quota on this client id may stall other consumers too, so give that one a client.id of its own first."
		return f
	}
	quota := fmt.Sprintf("consumer_byte_rate=%.0fKB", max(readers[reader]/3e3, 1))
	f.Commands = a.quotaCommand(reader, quota)
	return f
}

// defaultClientIDs are those that client libraries give to every application.
var defaultClientIDs = regexp.MustCompile(`^(|rdkafka|sarama|kgo|kafkajs|ruby-kafka|console-consumer|(kafka-python|aiokafka)-[0-9.]+)$`)

// mayBeShared reports whether an identity that reads from disk has a library's default id, or also reads a topic at its end.
func (a *analysis) mayBeShared(reader identity) bool {
	coldBytes := map[string]int64{} // by topic
	for _, n := range a.measured {
		for _, c := range n.Clients {
			for _, f := range c.Flows {
				if c.identity() == reader && f.FetchedBytes > 0 {
					coldBytes[f.Topic] += f.ColdBytes
				}
			}
		}
	}
	return defaultClientIDs.MatchString(reader.id) || slices.Contains(slices.Collect(maps.Values(coldBytes)), 0)
}

func (a *analysis) slowLeaderFsync(n *Node, d Disk) Finding {
	fraction := ratio(n.Produce.FsyncSeconds, n.Produce.unthrottledSeconds())
	effect := fmt.Sprintf("Produce requests there spend %s of their time waiting for one", percent(fraction))
	return a.slowFsync(n, d, fraction, effect, n.Topics)
}

// slowFollowerFsync reports fsyncs for which the node's own Produce requests do not wait, as it has none or few.
func (a *analysis) slowFollowerFsync(n *Node, d Disk, waiting []link) Finding {
	fraction := n.fraction(d.SyncSeconds)
	effect := fmt.Sprintf("fsyncs fill %s of the time for only %s of appends", percent(fraction), byteRate(n.rate(d.AppendedBytes)))
	var topics []Topic
	for _, leader := range a.measured {
		if slices.ContainsFunc(waiting, func(l link) bool { return l.leader == leader.ID }) {
			topics = append(topics, leader.Topics...)
		}
	}
	return a.slowFsync(n, d, fraction, effect, topics)
}

// slowFsync words a finding. effect is a clause, and topics are those that may wait.
func (a *analysis) slowFsync(n *Node, d Disk, severity float64, effect string, topics []Topic) Finding {
	mean := milliseconds(ratio(d.SyncSeconds, d.Syncs))
	f := Finding{
		Cause: SlowFsync, Nodes: []int32{n.ID}, severity: severity,
		Subject: fmt.Sprintf("the fsyncs of %s (%s)", a.name(n.ID), mean),
		Text:    sentence("an fsync on %s (%s) takes %s, and %s.", a.name(n.ID), d.Directory, mean, effect),
		Advice:  "Use a disk with a lower write latency or more IOPS.",
	}

	var flushed Topic
	for _, t := range topics {
		if t.FlushMessages > 0 && t.Batches > flushed.Batches {
			flushed = t
		}
	}
	if flushed.Name != "" {
		// This trades durability away, so it is not among the commands to paste.
		f.Advice += fmt.Sprintf(" Or remove flush.messages=%d from topic %s, if you accept that a power failure of all its replicas "+
			"loses acknowledged records.", flushed.FlushMessages, flushed.Name)
	}
	return f
}

func (a *analysis) saturatedDisk(n *Node, d Disk, readers ranking) Finding {
	busy := n.fraction(max(d.BusySeconds, d.PausedSeconds))
	f := Finding{
		Cause: SaturatedDisk, Nodes: []int32{n.ID}, severity: busy,
		Subject: Resource{"the disk of " + a.name(n.ID), busy}.String(),
		Text: sentence("the disk of %s (%s) is %s busy. It writes %s and reads %s, while the node appends %s.",
			a.name(n.ID), d.Directory, percent(busy), byteRate(n.rate(d.DeviceWrittenBytes)), byteRate(n.rate(d.DeviceReadBytes)),
			byteRate(n.rate(d.AppendedBytes))),
		Advice: "Use a disk with more throughput, or add a disk or a node and run `millrace cluster balance --by traffic --execute`. " +
			"Batches that producers compress need less, with compression.type=producer. " + CodecWarning,
	}

	// The journal and the file system multiply the bytes of small appends, but hardly tenfold.
	if own := d.AppendedBytes + d.ColdReadBytes; d.DeviceWrittenBytes+d.DeviceReadBytes > 10*own {
		f.Advice = "Clients cause little of that. Look for another process with `iotop`, and give the broker a disk of its own. " +
			"Compaction, a move or the writeback of a burst ends by itself."
		return f
	}
	f.Text += rank(a.measured, func(f Flow) int64 { return f.StoredBytes }).blame("the cluster's writes") + readers.blame("the reads")
	return f
}
