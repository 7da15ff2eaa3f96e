package main

import (
	"slices"
	"time"

	"millrace/bench/wire"
)

// passages holds, by partition, when the batches of a paced load were due and when they reached the consumer. Each list has one writer.
type passages struct{ due, received [][]passage }

// passage is the time that belongs to the records below an offset.
type passage struct {
	end int64
	at  time.Time
}

func newPassages(partitions int) *passages {
	return &passages{due: make([][]passage, partitions), received: make([][]passage, partitions)}
}

func (p *passages) send(partition int32, end int64, due time.Time) {
	p.due[partition] = append(p.due[partition], passage{end, due})
}

func (p *passages) receive(positions []wire.Position, now time.Time) {
	for _, position := range positions {
		list := &p.received[position.Partition]
		if len(*list) == 0 || (*list)[len(*list)-1].end < position.Offset {
			*list = append(*list, passage{position.Offset, now})
		}
	}
}

// latencies returns those of the batches that were due from some time on, the shortest first. The consumer must have all batches.
func (p *passages) latencies(from time.Time) (all []time.Duration) {
	for partition, batches := range p.due {
		received := p.received[partition]
		for _, batch := range batches {
			for received[0].end < batch.end {
				received = received[1:]
			}
			if !batch.at.Before(from) {
				all = append(all, received[0].at.Sub(batch.at))
			}
		}
	}
	slices.Sort(all)
	return all
}
