package logs

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"runtime/pprof"
	"strings"
	"time"

	"millrace/internal/escape"
)

// flushTimeout is how long a stalled reader can delay the end of the process.
const flushTimeout = 2 * time.Second

// Output is a slog.Handler that never waits for the log's reader, because event loops log too. If the reader falls behind,
// lines are dropped, and a warning reports how many once it reads again. It is safe for concurrent use.
type Output struct {
	slog.Handler
	queue queue
	text  bool
}

// NewOutput returns an Output that writes records of every level to w, as text or else as JSON.
func NewOutput(w io.Writer, text bool) *Output {
	o := &Output{text: text}
	o.queue.out, o.queue.notice = w, o.dropNotice
	o.Handler = o.format(&o.queue)
	return o
}

func (o *Output) format(w io.Writer) slog.Handler {
	if o.text { // the text handler already quotes unprintable characters
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug})
	}
	return slog.NewJSONHandler(escape.JSON(w), &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: escapeIDs})
}

// escapeIDs escapes invalid UTF-8 in string values. JSON would turn every invalid byte into U+FFFD, making different ids look
// the same.
func escapeIDs(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindString {
		a.Value = slog.StringValue(escape.ID(a.Value.String()))
	}
	return a
}

func (o *Output) dropNotice(dropped int64) []byte {
	var line bytes.Buffer
	slog.New(o.format(&line)).Warn("log lines dropped: standard error was blocked or not writable", "component", "broker", "lines", dropped)
	return line.Bytes()
}

// Write queues whole lines as they are. It never blocks or fails.
func (o *Output) Write(lines []byte) (int, error) { return o.queue.Write(lines) }

// Flush waits up to two seconds for the queued lines to be written, and reports whether they were.
func (o *Output) Flush() bool { return o.queue.flush(flushTimeout) }

// DumpGoroutines logs the stack of every goroutine, whatever the log level. A JSON log gets one record for each.
func (o *Output) DumpGoroutines() {
	var dump strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&dump, 2) // a Builder does not fail
	stacks := strings.Split(strings.TrimSpace(dump.String()), "\n\n")
	log := slog.New(o).With("component", "broker")
	log.Info("goroutine dump", "goroutines", len(stacks))
	queued, reading := 0, true
	for _, stack := range stacks {
		if o.text {
			fmt.Fprintf(o, "%s\n\n", stack)
		} else {
			log.Info("goroutine", "stack", stack)
		}
		// A dump may be larger than the queue, and must leave room for other lines.
		queued += len(stack)
		if reading && queued > queueBytesMax/4 {
			queued, reading = 0, o.Flush()
		}
	}
}

// Dropped returns the number of lines dropped by the Output behind log. It returns 0 unless log was built by New on an Output.
func Dropped(log *slog.Logger) int64 {
	if h, ok := log.Handler().(*handler); ok {
		if o, ok := h.plain.(*Output); ok {
			return o.queue.dropped.Load()
		}
	}
	return 0
}
