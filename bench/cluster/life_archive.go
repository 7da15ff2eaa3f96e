package main

import (
	"context"
	"errors"
	"time"

	"millrace/bench/sample"
)

const (
	metricCompressed = "millrace_engine_compression_read_bytes_total"
	metricWaiting    = "millrace_engine_compression_waiting_bytes"

	noteNotAtRest = "the records were not compressed at rest"
)

// archive is a topic that stays for the rows that replay it.
type archive struct {
	*sample.History
	youngBytes int64       // About what its batches took on the wire.
	cost       measurement // The figures of the row stored, and whether it is at rest.
}

// compressedBytes returns how much the nodes have compressed at rest, which for Kafka is nothing.
func (at *site) compressedBytes(ctx context.Context) (float64, error) {
	if isKafka(at.system) {
		return 0, nil
	}
	return at.metric(ctx, metricCompressed)
}

// awaitRest is called at the end of a load, and waits until millrace has compressed all that it will. The broker's count of what is due
// can be seconds old, so this also waits for some time for each archive to shrink, and notes those that do not.
func (l *life) awaitRest(ctx context.Context, at *site, archives ...*archive) error {
	if isKafka(at.system) {
		return nil
	}
	due := time.Now().Add(l.age + l.age/4 + l.still/2)

	var failed error
	var young []*archive
	_, err := at.watchDisk(ctx, 1, l.still, func(int64) bool {
		if time.Now().Before(due) {
			return false
		}
		var waiting float64
		if waiting, failed = at.metric(ctx, metricWaiting); failed != nil || waiting > 0 {
			return failed != nil
		}
		young, failed = at.stillYoung(ctx, archives)
		return failed != nil || young == nil || time.Since(due) > patienceTime
	})
	for _, a := range young {
		a.cost.Notes = []string{noteNotAtRest}
	}
	return errors.Join(err, failed)
}

// stillYoung returns the archives that have not shrunk on the first node.
func (at *site) stillYoung(ctx context.Context, archives []*archive) (young []*archive, _ error) {
	for _, a := range archives {
		files, err := at.filesOf(ctx, a.History)
		if err != nil {
			return nil, err
		}
		if !shrunk(a.youngBytes, diskBytes(files...)) {
			young = append(young, a)
		}
	}
	return young, nil
}

// recall returns the archive of a stream. A row reads each archive once, so one restart for the row keeps millrace from serving what
// it has cached for another.
func (at *site) recall(ctx context.Context, s *sample.Stream, m *measurement) (*sample.History, error) {
	a := at.archives[s]
	m.Notes = append(m.Notes, a.cost.Notes...)
	if at.restartedFor == at.row {
		return a.History, nil
	}
	at.restartedFor = at.row

	var all []*sample.History
	for _, a := range at.archives {
		all = append(all, a.History)
	}
	return a.History, at.restart(ctx, all)
}
