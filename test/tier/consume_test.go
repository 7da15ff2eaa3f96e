package tier

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// follow starts a consume command that ends with the test, and returns a function that gives its output so far.
func (f *fixture) follow(args ...string) func() string {
	binary, err := bt.Binary()
	bt.Want(f.T, "binary", err, nil)
	out, err := os.Create(filepath.Join(f.TempDir(), "out"))
	bt.Want(f.T, "output", err, nil)
	args = append([]string{"consume", f.topic.Name, "--follow", "--timeout", "1s", "--broker", f.broker.Addr}, args...)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for f.Context().Err() == nil { // on a busy host it may not reach the broker within its timeout
			cmd := exec.CommandContext(f.Context(), binary, args...)
			cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, out, out
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			_ = cmd.Run()
		}
	}()
	f.Cleanup(func() {
		<-ended
		out.Close()
	})
	return func() string {
		text, _ := os.ReadFile(out.Name())
		return string(text)
	}
}

func TestO36EveryWayToConsumeIsToldOfAnOutage(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	end := f.fill(3)
	f.awaitEvicted()
	for group, reset := range map[string]string{"once": "earliest", "ever": "earliest", "timed": "by_duration:PT1H"} {
		bt.Want(t, "config", f.conn.SetGroupConfig(group, "share.auto.offset.reset", reset), 0)
	}
	f.bucket.SetFault(objstoretest.Down())
	const told = "only in the object store, which fails: .*unavailable"
	followers := []func() string{f.follow(), f.follow("--group", "g"), f.follow("--share", "ever")}
	timed := f.follow("--share", "timed", "--timeout", "3s")
	f.awaitOutput([]string{"consume", f.topic.Name, "--timeout", "1s", "--from", "time:1000000000000"}, "searched by time: .*"+told)
	f.awaitOutput([]string{"consume", f.topic.Name, "--timeout", "1s", "--share", "once"}, "offset 0: .*"+told)
	for _, output := range followers {
		f.awaitText(output, "offset 0: .*"+told+".*still waiting")
	}
	f.awaitText(timed, "(?s)object store.*unavailable.*still waiting")
	f.awaitText(func() string { return f.broker.Metrics(t) }, `lag\w*\{[^}]*"ever"[^}]*\} 3\n`) // although that of "timed" is unknown
	f.bucket.SetFault()
	for _, output := range append(followers, timed) {
		f.awaitText(output, string(valueAt(end - 1)[:12]))
	}
}
