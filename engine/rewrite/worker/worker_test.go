package worker

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// serveVariable turns this test binary into a worker's process.
const serveVariable = "MILLRACE_TEST_SERVE"

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	if err := Serve(diskio.Plain(), os.Stdin, os.Stdout); err != nil {
		os.Exit(1)
	}
}

func TestWorkerProcessTellsItsCPUTimeOnce(t *testing.T) {
	w := New(&Directory{FS: diskio.Plain(), Command: func() *exec.Cmd {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), serveVariable+"=yes")
		return cmd
	}})
	defer w.Stop()

	job := &rewrite.Job{Dir: t.TempDir(), Format: rewrite.Format{Compress: true}, Inputs: []rewrite.Input{{}}}
	if _, err := w.Run(job, func(*Report) error { return nil }); !errors.Is(err, ondisk.ErrUnreadable) {
		t.Fatalf("a segment without a file gives %v", err)
	}
	if first, second := w.spent(), w.spent(); first <= 0 || second >= first {
		t.Errorf("it has spent %v, and then %v", first, second)
	}
}
