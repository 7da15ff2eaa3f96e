package node

import (
	"sync"

	"millrace/engine"
	"millrace/netio"
)

// Inbox delivers the engine's results to one protocol on one event loop. It batches them, so that the loop is woken once for
// all that have accumulated. Each finished append is passed to its Owner.
type Inbox struct {
	// Index identifies this inbox in Append.Loop and Shard.Watch.
	Index int
	// Loop must be set, once, before the first append or watch.
	Loop *netio.Loop

	onAdvance func([]*engine.Shard)
	spare     []*engine.Shard // the loop's half of the double buffer

	mu         sync.Mutex
	head, tail *engine.Append
	advanced   []*engine.Shard
	posted     bool
}

// NewInbox registers an inbox. onAdvance runs on the loop with the watched shards whose state changed.
func (n *Node) NewInbox(onAdvance func([]*engine.Shard)) *Inbox {
	in := &Inbox{onAdvance: onAdvance}
	in.Index = n.AddSink(in)
	return in
}

// AddSink registers a receiver of the engine's results for one loop, and returns its index for Append.Loop and Shard.Watch.
func (n *Node) AddSink(sink engine.Sink) (index int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inboxes = append(n.inboxes, sink)
	for _, store := range n.Dirs.Stores() {
		store.SetSinks(n.inboxes)
	}
	return len(n.inboxes) - 1
}

// Complete implements engine.Sink.
func (in *Inbox) Complete(done *engine.Append, advanced []*engine.Shard) {
	in.mu.Lock()
	if done != nil {
		if in.tail == nil {
			in.head = done
		} else {
			in.tail.Next = done
		}
		for in.tail = done; in.tail.Next != nil; in.tail = in.tail.Next {
		}
	}
	in.advanced = append(in.advanced, advanced...)
	post := !in.posted
	in.posted = true
	in.mu.Unlock()
	if post {
		in.Loop.Post(in)
	}
}

// Attach implements engine.EventLoop.
func (in *Inbox) Attach(fd int, run, ended func()) (wake, detach func(), err error) {
	return in.Loop.Attach(fd, run, ended)
}

// RunOnLoop implements netio.Task.
func (in *Inbox) RunOnLoop(*netio.Loop) {
	in.mu.Lock()
	done, advanced := in.head, in.advanced
	in.head, in.tail, in.advanced, in.posted = nil, nil, in.spare[:0], false
	in.mu.Unlock()
	for done != nil {
		a := done
		done, a.Next = a.Next, nil
		a.Owner.Appended(a)
	}
	if len(advanced) > 0 {
		in.onAdvance(advanced)
	}
	clear(advanced)
	in.spare = advanced
}
