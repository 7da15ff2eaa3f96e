package sharestate

import (
	"millrace/engine/model"
	"millrace/netio"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/rpc"
	"millrace/node/work"
)

// Writer appends entries for one loop, one batch at a time. It does not allocate when it writes to a partition that this node
// leads.
type Writer struct {
	log        *Log
	loop       work.Loop
	lookup     node.Lookup
	submission *partition.Submission
	index      int32 // The partition to try first.
	err        error
	finish     func()
}

// NewWriter returns the writer of a loop; net is nil unless that is an event loop. done runs on the loop once for each Write.
func (l *Log) NewWriter(loop work.Loop, net *netio.Loop, done func(error)) *Writer {
	w := &Writer{log: l, loop: loop, lookup: l.o.Node.CachedLookup()}
	if net != nil {
		w.index = int32(net.Index() % node.ShareStatePartitions)
	}
	w.finish = func() {
		if w.err != nil {
			w.index = (w.index + 1) % node.ShareStatePartitions
		}
		done(w.err)
	}
	ended := func(r partition.AppendResponse, err error) { w.end(outcome(r, err)) }
	w.submission = partition.NewSubmission(l.o.Partitions.NewClient(loop, net, nil), ended)
	return w
}

func (w *Writer) end(err error) {
	w.err = err
	w.loop.Later(w.finish)
}

// Write stores entries as durably as acks=all does, and sets their Refused. They belong to the writer until done runs. After an
// error they may be stored or not, and the next Write tries another partition.
func (w *Writer) Write(entries []Entry) {
	remote := model.ShardID{Partition: -1}
	for i := range int32(node.ShareStatePartitions) {
		index := (w.index + i) % node.ShareStatePartitions
		switch p, err := w.log.find(&w.lookup, index); {
		case p.UnderMinISR:
		case err == nil:
			w.index = index
			if err := w.log.write(p, index, w.submission, entries); err != nil {
				w.end(err)
			}
			return
		case err == node.ErrNotLeader && p.Leader >= 0 && remote.Partition < 0:
			remote = model.ShardID{Topic: p.Topic.ID, Partition: index}
		}
	}
	if remote.Partition < 0 {
		w.end(rpc.ErrRetry)
		return
	}
	w.call(remote, entries)
}

func (w *Writer) call(to model.ShardID, entries []Entry) {
	e := w.log.o.Node.RPC
	writeCall.Call(e, w.loop, e.Leader(to), writeRequest{to, cloneEntries(entries)}, func(r writeResponse, err error) {
		for i := range min(len(entries), len(r.Entries)) {
			entries[i].Refused = r.Entries[i].Refused
		}
		w.end(err)
	})
}
