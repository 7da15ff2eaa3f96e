package logs

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func mustFlush(t *testing.T, o *Output) {
	t.Helper()
	if !o.queue.flush(time.Minute) {
		t.Fatal("the queue does not drain")
	}
}

func TestStalledReaderLosesCountedLines(t *testing.T) {
	var got bytes.Buffer
	resume := make(chan struct{})
	o := NewOutput(writerFunc(func(p []byte) (int, error) { <-resume; return got.Write(p) }), false)
	log := New(o, Levels{}, "broker")
	const total = 300
	for n := range total {
		log.Error("line", "n", n, "padding", strings.Repeat("x", queueBytesMax/100))
	}
	close(resume)
	mustFlush(t, o)
	var written, reported int64
	for line := range bytes.Lines(got.Bytes()) {
		var record struct{ N, Lines int64 }
		if err := json.Unmarshal(line, &record); err != nil || record.Lines == 0 && record.N != written {
			t.Fatalf("line %d is %.100s: %v", written, line, err)
		}
		reported += record.Lines
		if record.Lines == 0 {
			written++
		}
	}
	if written > 100 || written+reported != total || Dropped(log) != reported {
		t.Errorf("%d written, %d reported, %d counted", written, reported, Dropped(log))
	}
}

func TestLogResumesAfterFailedWrite(t *testing.T) {
	var got bytes.Buffer
	room := 3
	o := NewOutput(writerFunc(func(p []byte) (int, error) {
		n, _ := got.Write(p[:min(len(p), room)])
		room -= n
		if n < len(p) {
			return n, syscall.ENOSPC
		}
		return n, nil
	}), true)
	o.Write([]byte("first\n"))
	o.Write([]byte("second\n"))
	mustFlush(t, o)
	room = 1000
	o.Write([]byte("third\n"))
	mustFlush(t, o)
	if s := got.String(); !strings.HasPrefix(s, "fir\nthird\n") || !strings.HasSuffix(s, " lines=2\n") {
		t.Errorf("the log is %q", s)
	}
}

func TestLogEscapesIDs(t *testing.T) {
	for text, want := range map[bool]string{true: `"\xff\x1b\u009b\n"`, false: `"\\xff\u001b\u009b\n"`} {
		var got bytes.Buffer
		o := NewOutput(&got, text)
		slog.New(o).Info("joined", "group", "\xff\x1b\u009b\n")
		mustFlush(t, o)
		if !strings.Contains(got.String(), want) {
			t.Errorf("got %q, want %s in it", &got, want)
		}
	}
}
