package transfer

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutRunsFromTheLastProgress(t *testing.T) {
	f := func(want time.Duration, act func(*Meter)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var m Meter
			began := time.Now()
			ctx, cancel := m.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			derived, stop := context.WithCancel(ctx)
			defer stop()
			act(&m)
			<-derived.Done()
			if took := time.Since(began); took != want || derived.Err() != context.DeadlineExceeded {
				t.Errorf("ended after %v with %v, want %v", took, derived.Err(), want)
			}
		})
	}
	f(10*time.Second, func(*Meter) {})
	f(70*time.Second, func(m *Meter) {
		m.Pause(time.Minute)
		m.Note()
	})
	f(37*time.Second, func(m *Meter) {
		for range 3 {
			time.Sleep(9 * time.Second)
			m.Note()
		}
	})
}

// watchedPair returns both ends of a connection with small buffers. The first is watched.
func watchedPair(t *testing.T, m *Meter) (near, far net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close() })
	far, err = listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	if err := far.(*net.TCPConn).SetReadBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	return m.Watch(near), far
}

func TestSlowTransferOutlastsItsDeadline(t *testing.T) {
	const timeout, pieces, pieceBytes = 2 * time.Second, 60, 64 << 10
	f := func(name string, step func(far net.Conn) error, transfer func(near net.Conn) error) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var m Meter
			near, far := watchedPair(t, &m)
			go func() {
				for i := 0; i < pieces && step(far) == nil; i++ {
					time.Sleep(50 * time.Millisecond)
				}
				_, _ = far.Write([]byte("."))
			}()
			if err := errors.Join(near.SetDeadline(time.Now().Add(timeout)), transfer(near)); err != nil {
				t.Fatal(err)
			}
			if m.Idle(time.Now().Add(-time.Hour)) >= time.Hour {
				t.Error("no progress was noted")
			}
		})
	}
	read := func(c net.Conn, bytes int) error {
		_, err := io.ReadFull(c, make([]byte, bytes))
		return err
	}
	write := func(c net.Conn, bytes int) error {
		_, err := c.Write(make([]byte, bytes))
		return err
	}
	f("response", func(far net.Conn) error { return write(far, 1) }, func(near net.Conn) error { return read(near, pieces+1) })
	f("request", func(far net.Conn) error { return read(far, pieceBytes) },
		func(near net.Conn) error { return errors.Join(write(near, pieces*pieceBytes), read(near, 1)) })
}

func TestSilenceEndsARead(t *testing.T) {
	for _, timeout := range []time.Duration{-time.Second, 3 * pollInterval} {
		var m Meter
		near, _ := watchedPair(t, &m)
		if err := near.SetDeadline(time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		if _, err := near.Write([]byte("request")); err != nil {
			t.Fatal(err)
		}
		if err := near.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a read within %v: got %v", timeout, err)
		}
		if m.Idle(time.Now().Add(-time.Hour)) < time.Hour {
			t.Error("silence was taken for progress")
		}
	}
}
