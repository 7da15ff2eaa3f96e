//go:build sim

package scenario

import (
	"cmp"
	"math/rand/v2"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// unitBytes is the largest batch, and the most that a fetch asks of a partition, at the defaults of Kafka's clients. A queue that takes
// requests in turn makes a bystander wait for that much of each heavy stream.
const unitBytes = 1 << 20

// limits are the links and disks of a rush, and the load that shares them. Every bound on a wait follows from these alone.
type limits struct {
	realThresholds bool

	// Rates are in bytes per second. A disk's is 0 if it has no limit.
	frontLink, otherLinks int
	frontDisk, otherDisks int
	delay                 time.Duration // one way, to and from the front

	producers, consumers   int // the heavy connections to the front
	streams, copiedStreams int // the partitions that are flooded, and those of them that have followers
	followers, moves       int
	flushes                bool // any append may have to wait for an fsync
	unsyncedBytes          int  // the most that the floods may want fsynced at once

	volumes map[*bt.Node]*volume
}

func drawLimits() limits {
	l := limits{realThresholds: rand.IntN(3) > 0, frontLink: bt.Pick(4, 8) << 20, otherLinks: bt.Pick(1, 1, 2, 4) << 19,
		delay: bt.Pick(0, time.Millisecond, 5*time.Millisecond)}
	if !l.realThresholds { // A byte then costs the simulation many times as much.
		l.frontLink = 2 << 20
	}
	if rand.IntN(3) == 0 {
		l.otherDisks = bt.Pick(1, 2) << 20
		l.frontDisk = bt.Pick(0, l.otherDisks)
	}
	return l
}

// count notes the load that was drawn.
func (l *limits) count(r *rush) {
	settings := r.front.Settings
	l.flushes = cmp.Or(settings["log.flush.interval.messages"], never) != never || settings["log.flush.interval.ms"] != ""
	l.consumers = r.replay.consumers

	for _, t := range r.crowded {
		f := t.flood
		l.producers += f.producers
		l.consumers++
		if t.moveRate > 0 {
			l.moves++
		}
		if f.producers == 0 {
			continue
		}

		l.streams += t.partitions
		if t.replicas > 1 {
			l.copiedStreams += t.partitions
			l.followers = max(l.followers, t.replicas-1)
		}
		if l.flushes || (t.replicas == 1 && r.flushesAlone) {
			unsynced := f.offered * int(rushTime/time.Second)
			if waitsForFsync := (r.durable && f.acks != 0) || (t.replicas == 1 && r.flushesAlone && f.acks == -1); waitsForFsync {
				unsynced = min(unsynced, f.producers*min(f.inFlight, unsynced)*f.batchBytes)
			}
			l.unsyncedBytes += unsynced
		}
	}
}

func (l *limits) impose(r *rush) (lift func()) {
	l.volumes = map[*bt.Node]*volume{}
	for _, n := range r.Nodes {
		link, disk := l.otherLinks, l.otherDisks
		if n == r.front {
			link, disk = l.frontLink, l.frontDisk
		}
		n.Host().In = kernel.FairLink{BytesPerSecond: link}
		n.Host().Out = kernel.FairLink{BytesPerSecond: link}
		if disk > 0 {
			l.volumes[n] = r.newVolume(n, int64(disk))
		}
	}
	r.front.Host().Delay = l.delay

	return func() {
		r.front.Host().Delay = 0
		for _, n := range r.Nodes {
			n.Host().In, n.Host().Out = kernel.FairLink{}, kernel.FairLink{}
			if v := l.volumes[n]; v != nil {
				v.end()
			}
		}
	}
}

func timeFor(bytes, bytesPerSecond int) time.Duration {
	if bytesPerSecond == 0 {
		return 0
	}
	return time.Duration(bytes) * time.Second / time.Duration(bytesPerSecond)
}

// frontShare is the least rate of one connection of the front. Each follower has one for recent records, and one for a backlog. The
// ordinary replay counts as one more, and so do all light clients together.
func (l *limits) frontShare() int {
	return l.frontLink / (2 + max(l.producers, l.consumers+2*l.followers+l.moves))
}

// peerShare is the least rate of one connection between two nodes.
func (l *limits) peerShare() int {
	return min(l.frontShare(), l.otherLinks/(min(max(l.copiedStreams, 1), 2)+l.moves))
}

// diskTurn is how long a small operation waits for one request of each heavy stream, and of the work in the background.
func (l *limits) diskTurn(bytesPerSecond int) time.Duration {
	return timeFor((l.streams+2)*volumeRequestBytes, bytesPerSecond)
}

// fsync bounds one that has just missed a group commit, and shares the next. Each may have all that the floods want fsynced.
func (l *limits) fsync(bytesPerSecond int) time.Duration {
	return 2 * (timeFor(l.unsyncedBytes, bytesPerSecond) + l.diskTurn(bytesPerSecond))
}

// asked bounds a small request that the front answers from its memory.
func (l *limits) asked() time.Duration {
	hop := l.delay + timeFor(3*kernel.SlowSegmentBytes, l.frontShare()) // A frame may be split in two, and follow another.
	return boundOf(roundTrip) + 2*hop
}

// appended bounds a small Produce with acks=1.
func (l *limits) appended() time.Duration {
	bound := l.asked() + boundOf(written, fsyncedEach)
	if l.flushes {
		bound += l.fsync(l.frontDisk)
	}
	return bound
}

// committed bounds one with acks=all. A round of replication has a unit of every heavy stream. The record may just miss one, and gets
// one to spare.
func (l *limits) committed(replicas int) time.Duration {
	if replicas == 1 {
		return l.appended() + l.fsync(l.frontDisk)
	}

	round := 2*l.peerHop() + timeFor(l.copiedStreams*unitBytes, l.peerShare())
	if l.flushes {
		round += l.fsync(l.otherDisks) + timeFor(l.copiedStreams*unitBytes, l.otherDisks)
	}
	return l.appended() + boundOf(replicated, fsyncedEach) + 3*round
}

func (l *limits) peerHop() time.Duration {
	return l.delay + timeFor(2*kernel.SlowSegmentBytes, l.peerShare())
}

// command bounds a request that becomes a Raft command, behind another such.
func (l *limits) command() time.Duration {
	hops, operations := roundTrip.hops+2*raftCommand.hops, 2*raftCommand.diskOperations
	return boundOf(roundTrip, raftCommand, raftCommand) + time.Duration(hops)*l.peerHop() + time.Duration(operations)*l.diskTurn(l.otherDisks)
}

// fetched bounds a Fetch of a unit, or the gap between two of less. The reader may just miss a turn of all others, and a cold
// read takes turns with the group commits.
func (l *limits) fetched() time.Duration {
	return l.asked() + 2*timeFor(unitBytes, l.frontShare()) + l.fsync(l.frontDisk)
}

// busiest returns the largest part of the rush for which one of some links, or a disk of some nodes, has been at work.
func (l *limits) busiest(links []*kernel.FairLink, disks ...*bt.Node) (fraction float64) {
	var longest time.Duration
	for _, link := range links {
		longest = max(longest, link.Busy)
	}
	for _, n := range disks {
		if v := l.volumes[n]; v != nil {
			longest = max(longest, timeFor(int(v.written), int(v.bytesPerSecond)))
		}
	}
	return longest.Seconds() / rushTime.Seconds()
}
