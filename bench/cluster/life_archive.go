package main

import (
	"context"
	"errors"
	"time"

	"millrace/bench/sample"
)

const (
	metricWaiting = "millrace_engine_compression_waiting_bytes"

	noteNotAtRest = "the records were not compressed at rest"
)

// archive is a topic that stays for the rows that replay it.
type archive struct {
	*sample.History
	youngBytes int64       // About what its batches took on the wire.
	cost       measurement // The figures of the row stored, and whether it is at rest.
}

// awaitRest is called at the end of a load, and waits until millrace has compressed all that it will. The broker's count of what is due
// can be seconds old, so this also waits for some time for the archive to shrink on the first node, and notes it if that does not.
func (l *life) awaitRest(ctx context.Context, at *site, a *archive) error {
	if isKafka(at.system) {
		return nil
	}
	due := time.Now().Add(l.age + l.age/4 + l.still/2)
	files, err := at.filesOf(ctx, a.History)
	if err != nil {
		return err
	}
	atRest := func() bool { return shrunk(a.youngBytes, diskBytes(files...)) }

	var failed error
	_, err = at.watchDisk(ctx, 1, l.still, func(int64) bool {
		if time.Now().Before(due) {
			return false
		}
		var waiting float64
		if waiting, failed = at.metric(ctx, metricWaiting); failed != nil || waiting > 0 {
			return failed != nil
		}
		return atRest() || time.Since(due) > patienceTime
	})
	if !atRest() {
		a.cost.note(noteNotAtRest)
	}
	return errors.Join(err, failed)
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
