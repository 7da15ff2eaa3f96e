package replication

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
)

// A leader whose disk is full resigns only if another replica has room. Otherwise its successor would be full at once, and would
// lead without a high watermark that it can vouch for.

// roomWait bounds the wait for a peer's answer on its room.
const roomWait = time.Second

// isFull reports whether the replica's fault is a lack of space, and nothing worse.
func (p *partition) isFull() bool {
	store := p.shard().Store()
	return p.fault.err != nil && store.Full() && errors.Is(store.Waiting(), p.fault.err)
}

// staysFull reports whether this is a full leader that knows of no replica with room.
func (p *partition) staysFull() bool {
	return p.state.Leader == p.r.o.Session.NodeID && p.isFull() && !p.fault.peerHasRoom
}

// StaysFull reports whether this broker goes on leading a partition although its disk is full, because no other replica has room.
func (r *Replicator) StaysFull(id model.ShardID) (stays bool) {
	if p := r.partition(id); p != nil {
		p.locked(func() { stays = p.staysFull() && p.fault.askedForRoom })
	}
	return stays
}

// askForRoom has the other replicas asked in the background.
func (p *partition) askForRoom() {
	p.r.locked(func() { p.r.seekingRoom[p] = true })
	p.r.seekRoom.raise()
}

// runRoomSearches serves askForRoom, with one call to each peer for all its partitions.
func (r *Replicator) runRoomSearches() {
	for {
		select {
		case <-r.seekRoom:
		case <-r.ctx.Done():
			return
		}

		var seeking []*partition
		r.locked(func() {
			seeking = slices.Collect(maps.Keys(r.seekingRoom))
			clear(r.seekingRoom)
		})
		found := r.findRoom(seeking)
		for _, p := range seeking {
			p.locked(func() {
				image := p.currentImage()
				if !p.gone && p.fault.err != nil {
					p.fault.askedForRoom, p.fault.peerHasRoom = true, found[p.id]
					if found[p.id] {
						p.checkFault(image)
					}
				}
			})
		}
	}
}

// findRoom returns the partitions that have another eligible replica with room. One that does not answer may have some.
func (r *Replicator) findRoom(partitions []*partition) map[model.ShardID]bool {
	image, byPeer := r.image.Load(), map[int32][]model.ShardID{}
	for _, p := range partitions {
		if _, state := image.Partition(p.id); state != nil {
			for _, peer := range state.Replicas {
				if peer != r.o.Session.NodeID && state.Eligible(peer) && image.Live(peer) {
					byPeer[peer] = append(byPeer[peer], p.id)
				}
			}
		}
	}

	found := map[model.ShardID]bool{}
	for peer, ids := range byPeer {
		ctx, cancel := context.WithTimeout(r.ctx, roomWait)
		roomy, err := r.o.WithRoom(ctx, peer, ids)
		cancel()
		if err != nil {
			roomy = ids
		}
		for _, id := range roomy {
			found[id] = true
		}
	}
	return found
}
