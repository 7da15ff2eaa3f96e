package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/peer"
	"millrace/internal/sleep"
	"millrace/perf/proc"
)

// makerProperties preserves topic names, and leaves every performance setting at its default except for one task per CPU. Its
// arguments are the source's address, the target's address, the topic and the number of tasks.
const makerProperties = `clusters=kafka,millrace
kafka.bootstrap.servers=%s
millrace.bootstrap.servers=%s
kafka->millrace.enabled=true
kafka->millrace.topics=%s
tasks.max=%d
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.topic.acls.enabled=false
emit.heartbeats.enabled=false
replication.factor=-1
checkpoints.topic.replication.factor=-1
heartbeats.topic.replication.factor=-1
offset-syncs.topic.replication.factor=-1
offset.storage.replication.factor=-1
status.storage.replication.factor=-1
config.storage.replication.factor=-1
`

// target is a new millrace broker together with the process that copies into it.
type target struct {
	*bench
	dir    string
	broker *peer.Process
	admin  *kadm.Client
	maker  *exec.Cmd // nil for the mirror
}

// withTarget runs measure on a new broker.
func (b *bench) withTarget(ctx context.Context, measure func(context.Context, *target) error) error {
	ctx, cancel := context.WithTimeout(ctx, rowTimeout)
	defer cancel()
	dir, err := os.MkdirTemp(b.dir, "target-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	t := &target{bench: b, dir: dir}
	t.broker, err = peer.Millrace("millrace", b.binary, "", []string{"millrace.admin.write=true"}).Start(ctx, dir, nil)
	if err != nil {
		return err
	}
	defer t.broker.Kill()
	t.admin, err = kadm.NewOptClient(kgo.SeedBrokers(t.broker.Address), kgo.MetadataMinAge(pollEvery))
	if err != nil {
		return err
	}
	defer t.admin.Close()
	err = measure(ctx, t)
	cancel()
	if t.maker != nil {
		_ = t.maker.Wait() // it was killed
		if log, _ := os.ReadFile(t.makerLog()); err != nil {
			err = fmt.Errorf("%w\nthe end of MirrorMaker's log:\n%s", err, log[max(len(log)-2000, 0):])
		}
	}
	return err
}

func (t *target) makerLog() string { return filepath.Join(t.dir, "mm2.log") }

func (t *target) command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, t.binary, append(append([]string{"mirror"}, args...), "--admin", t.broker.Admin)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

// start makes a system copy a topic until ctx is done.
func (t *target) start(ctx context.Context, system, topic string) error {
	if system == mirror {
		return t.command(ctx, "start", t.source.Address, "--topics", topic)
	}
	file := filepath.Join(t.dir, "mm2.properties")
	log, err := os.Create(t.makerLog())
	properties := fmt.Appendf(nil, makerProperties, t.source.Address, t.broker.Address, topic, runtime.NumCPU())
	if err = cmp.Or(err, os.WriteFile(file, properties, 0o644)); err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, t.bench.maker.Java, "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", t.bench.maker.ClassPath,
		"org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "millrace")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	t.maker = cmd
	return nil
}

// cpu returns the time that the broker and MirrorMaker have used.
func (t *target) cpu() (time.Duration, error) {
	used, err := proc.CPUTime(t.broker.PID)
	if err != nil || t.maker == nil {
		return used, err
	}
	more, err := proc.CPUTime(t.maker.Process.Pid)
	return used + more, err
}

// await waits until the copy has at least the given number of records, and returns how many it has.
func (t *target) await(ctx context.Context, topic string, records int64) (int64, error) {
	for {
		var sum int64
		ends, _ := t.admin.ListEndOffsets(ctx, topic) // it may not exist yet
		ends.Each(func(end kadm.ListedOffset) { sum += max(end.Offset, 0) })
		if sum >= records {
			return sum, nil
		}
		if !sleep.For(ctx, pollEvery) {
			return sum, fmt.Errorf("%d of %d records were copied: %w", sum, records, ctx.Err())
		}
	}
}
