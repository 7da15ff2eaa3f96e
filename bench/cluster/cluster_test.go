package main

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/bench/wire"
)

func TestBadSelectionIsRefused(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		if _, err := parse(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
	}
	f("not one of start, idle", "-rows", "cpu,kil")
	f("not one of single", "-systems", "")
	f("between 1 and", "-mb", "0")
	f("none of the rows", "-rows", "kill", "-systems", "single")
}

func TestTableRelatesCPUToOneNode(t *testing.T) {
	figures := &table{systems: []string{single, millrace, kafka}, progress: io.Discard}
	figures.add(cpuFigure, single, 2)
	for _, seconds := range []float64{9, 4, 5} {
		figures.add(cpuFigure, millrace, seconds)
	}
	var out strings.Builder
	if err := figures.print(&out); err != nil || !strings.Contains(out.String(), "5 (4-9) = 2.5 x single  -\n") {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestProbeLeavesAFrozenNode(t *testing.T) {
	var addresses [2]string
	for i := range addresses {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		addresses[i] = silent.Addr().String()
	}
	const outage = 50 * time.Millisecond
	var leader, sent atomic.Int32
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p := &probe{locate: func(context.Context) string { return addresses[leader.Load()] }}
	p.send = func(conn *wire.Conn) (err error) {
		switch sent.Add(1) {
		case 2:
			p.take()
			time.AfterFunc(outage, func() { leader.Store(1) })
			_, err = conn.Read()
		case 3:
			cancel()
		default:
			err = ctx.Err()
		}
		return err
	}
	p.run(ctx)
	if pause, failures := p.take(); pause < outage || failures != 0 {
		t.Errorf("pause %v and %d failures after an outage of %v", pause, failures, outage)
	}
}
