package worker

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// order is the message that begins a job.
type order struct {
	Job *rewrite.Job
	// ReportInterval, unless it is 0, is the time after which a report is due however few bytes have moved.
	ReportInterval time.Duration
}

// Report is a message to the store. The last one of a job has a Result or a Failure; after any other, the worker waits for the store to
// send true.
type Report struct {
	Read, Written int64 // bytes since the last report
	MapBytes      int64 // memory of the key map
	FailedChecks  int   // chunks since the last report that are stored plain because they did not decode
	Output        *rewrite.Output
	Result        *rewrite.Result
	Failure       *Failure
}

// Failure is an error in a form that can be sent through a pipe.
type Failure struct {
	Text       string
	Corrupt    bool // ErrCorrupt, or else ErrStorage
	Unreadable bool
	NoRoom     bool
}

// Error implements error.
func (f *Failure) Error() string { return f.Text }

// Is implements the interface that errors.Is looks for.
func (f *Failure) Is(target error) bool {
	switch target {
	case ondisk.ErrCorrupt:
		return f.Corrupt
	case ondisk.ErrStorage:
		return !f.Corrupt
	case ondisk.ErrUnreadable:
		return f.Unreadable
	case rewrite.ErrNoRoom:
		return f.NoRoom
	}
	return false
}

// server is the worker's end of the pipes.
type server struct {
	orders   *gob.Decoder
	out      *gob.Encoder
	rewriter rewrite.Rewriter

	order   order
	report  Report    // the next one, being accumulated
	resumed time.Time // when the store last let the job go on
}

// Serve is the main function of a worker's process. It does the jobs that a store sends on in, and reports on out, until in is closed.
func Serve(fs diskio.FS, in io.Reader, out io.Writer) error {
	// A job is one goroutine, and each of its yields would wake a thread for an idle P.
	runtime.GOMAXPROCS(1)
	// Without a limit, the key map's earlier tables and the collector's headroom would take twice its size again.
	return serve(fs, in, out, func(bytes int64) { debug.SetMemoryLimit(bytes) })
}

// serve calls begins before each job, with the memory that it needs. A job that fails is reported as a Failure, and does not end serve.
func serve(fs diskio.FS, in io.Reader, out io.Writer, begins func(memoryBytes int64)) error {
	s := &server{orders: gob.NewDecoder(in), out: gob.NewEncoder(out)}
	s.rewriter = rewrite.Rewriter{FS: fs, Pace: s.pace, SwapIn: s.swapIn}

	for {
		s.order = order{}
		if err := s.orders.Decode(&s.order); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read compaction job: %w", err)
		}

		begins(s.order.Job.MemoryBytes())
		if result, err := s.rewriter.Run(s.order.Job); err != nil {
			s.report.Failure = &Failure{
				Text:       err.Error(),
				Corrupt:    errors.Is(err, ondisk.ErrCorrupt),
				Unreadable: errors.Is(err, ondisk.ErrUnreadable) && !diskio.Short(err),
				NoRoom:     errors.Is(err, rewrite.ErrNoRoom),
			}
		} else {
			s.report.Result = &result
		}
		if err := s.sendReport(); err != nil {
			return err
		}
	}
}

// pace accounts for upcoming I/O, yields the CPU, and lets the store throttle or cancel the job.
func (s *server) pace(read, written int) error {
	runtime.Gosched()
	s.report.Read += int64(read)
	s.report.Written += int64(written)
	due := s.order.ReportInterval > 0 && time.Since(s.resumed) >= s.order.ReportInterval
	if !due && s.report.Read+s.report.Written < s.order.Job.Stride() {
		return nil
	}
	return s.reportAndWait()
}

func (s *server) swapIn(done *rewrite.Output) error {
	s.report.Output = done
	return s.reportAndWait()
}

// reportAndWait sends an interim report and waits for the store's permission to continue.
func (s *server) reportAndWait() error {
	if err := s.sendReport(); err != nil {
		return err
	}

	var goOn bool
	if err := s.orders.Decode(&goOn); err != nil {
		return fmt.Errorf("compaction stopped: %w", err)
	}
	s.resumed = time.Now()
	return nil
}

// sendReport sends the accumulated report, and begins a new one.
func (s *server) sendReport() error {
	s.report.MapBytes = s.rewriter.MapBytes()
	s.report.FailedChecks = s.rewriter.FailedChecks()
	err := s.out.Encode(&s.report)
	s.report = Report{}
	if err != nil {
		return fmt.Errorf("report a compaction: %w", err)
	}
	return nil
}
