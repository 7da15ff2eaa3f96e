package kafka

// A batch that finds no memory to be decompressed or compressed in is dropped, and begun again once its request has waited for the budget
// (memorywait.go). The earlier batches of the request are written first, so it never waits for memory that it holds itself, and the
// overdraft covers one large batch however many the request has.

// overdrawnStoredMax is how much a request may keep beyond the budget and still begin another batch there. Small batches need not wait
// for each other's writes.
const overdrawnStoredMax = 4 << 20

// starvedProduce is a produceRequest that waits for its writes before it waits for memory.
type starvedProduce produceRequest

// starve makes p, which is away, wait for memory and then hands it to a worker. The loop's timer calls it again while p has appends that
// are not written.
func (l *loop) starve(p *produceRequest) {
	l.polls.Remove(&p.wait)
	p.collectDone()
	if p.storedCharged+p.storedBeyond > 0 && !p.written() {
		p.wait.Owner = (*starvedProduce)(p)
		l.polls.Add(&p.wait, l.now()+int64(admissionRetry), nil)
		l.armTimer()
		return
	}

	p.e.Uncharge(p.storedCharged)
	if p.storedCharged+p.storedBeyond > 0 {
		p.reserved = 0 // This is another batch than at the last wait.
	}
	p.storedCharged, p.storedBeyond = 0, 0
	p.starved = false

	// What the batch needs in the end is not known. Asking for twice as much each time keeps its attempts few.
	p.reserved = 2 * min(max(p.lacks, p.reserved), l.server.node.Config.QueuedRequestBytesMax)
	l.awaitMemory(p.e, p.reserved, func() {
		l.handOver(p, func() {
			if !p.e.overdrawn {
				p.e.Uncharge(p.reserved) // The decoder charges it again.
			}
			p.runOnWorker()
		})
	})
}

// written reports whether the appends of p that are in progress are all in their logs.
func (p *produceRequest) written() bool {
	for i := range p.slots {
		if s := &p.slots[i]; s.shard != nil && s.lastOffset >= s.shard.Current().State().LogEnd {
			return false
		}
	}
	return true
}
