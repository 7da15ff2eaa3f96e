package storage

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

func millraceCommand(t *testing.T, args ...string) *exec.Cmd {
	binary, err := bt.Binary()
	bt.Want(t, "binary", err, nil)
	return exec.CommandContext(t.Context(), binary, args...)
}

// tryServe starts a broker, and stops it once it is ready.
func tryServe(t *testing.T, args ...string) (log string, started bool) {
	cmd := millraceCommand(t, append([]string{"serve", "--listen=127.0.0.1:0", "--set=millrace.admin.listen=",
		"--set=millrace.log.level=info"}, args...)...)
	stderr, err := cmd.StderrPipe()
	bt.Want(t, "pipe", err, nil)
	bt.Want(t, "start", cmd.Start(), nil)
	defer time.AfterFunc(bt.Patience, func() { cmd.Process.Kill() }).Stop()
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		log += lines.Text() + "\n"
		if strings.Contains(lines.Text(), "broker ready") {
			cmd.Process.Signal(syscall.SIGTERM)
		}
	}
	return log, cmd.Wait() == nil
}

func mustServe(t *testing.T, args ...string) (log string) {
	t.Helper()
	log, started := tryServe(t, args...)
	if !started {
		t.Fatalf("%v does not start:\n%s", args, log)
	}
	return log
}

func wantPath(t *testing.T, path string, want bool) {
	t.Helper()
	_, err := os.Stat(path)
	bt.Want(t, path+" exists", err == nil, want)
}

// kafkaFile writes a settings file that names both directories below dir.
func kafkaFile(t *testing.T, dir string) (path string) {
	path = dir + "/server.properties"
	bt.Want(t, "write", os.WriteFile(path, fmt.Appendf(nil, "log.dirs=%s/logs\nmetadata.log.dir=%[1]s/state\n", dir), 0o644), nil)
	return path
}

func TestMetadataDirOfAFileGivesWayToDataDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustServe(t, kafkaFile(t, dir), "--data-dir", dir+"/data")
	wantPath(t, dir+"/data/meta", true)
	wantPath(t, dir+"/state", false)

	// A node that has its state there keeps it.
	mustServe(t, "--data-dir", dir+"/apart", "--set=metadata.log.dir="+dir+"/state")
	mustServe(t, kafkaFile(t, dir), "--data-dir", dir+"/apart")
	wantPath(t, dir+"/apart/meta", false)
}

func TestMetadataDirIsNotUsedByEphemeralBrokers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustServe(t, "--ephemeral", kafkaFile(t, dir))
	mustServe(t, "--ephemeral", "--set=metadata.log.dir="+dir+"/state")
	wantPath(t, dir+"/state", false)
}

func TestMetadataDirThatIsUnsuitableIsIgnored(t *testing.T) {
	t.Parallel()
	f := func(name, script, state, reason string) {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			prepare := exec.Command("sh", "-ec", script)
			prepare.Dir = dir
			bt.Want(t, script, prepare.Run(), nil)
			if !filepath.IsAbs(state) {
				state = filepath.Join(dir, state)
			}
			if log := mustServe(t, "--data-dir", dir+"/data", "--set=metadata.log.dir="+state); !strings.Contains(log, reason) {
				t.Errorf("the log lacks %q:\n%s", reason, log)
			}
			wantPath(t, dir+"/data/meta.copy", true)
		})
	}
	f("Kafka's", "mkdir state; touch state/meta.properties", "state", "belongs to Apache Kafka")
	f("nested", "", "data/meta", "inside the other")
	f("second path", "mkdir data; ln -s data state", "state", "inside the other")
	f("a file", "touch state", "state", "cannot be written")
	f("beside other files", "mkdir data; touch data/.keep", "state", "is not empty")
	if os.Geteuid() != 0 {
		f("no permission", "mkdir -m 555 root", "root/state", "cannot be written")
	}
	b, _ := stateApart(t, nil)
	f("another broker's", "", b.DataDir, "with other data directories")
}

// stateApart starts a broker whose DataDir is its metadata.log.dir, and returns the directory of its records too.
func stateApart(t *testing.T, more map[string]string) (b *bt.Broker, records string) {
	if bt.Outside() != "" {
		t.Skip("needs directories of its own")
	}
	dir := t.TempDir()
	records = dir + "/records"
	settings := map[string]string{"log.dirs": records, "metadata.log.dir": dir + "/data", "log.retention.check.interval.ms": "20"}
	maps.Copy(settings, more)
	b, err := bt.Launch(dir, settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.End)
	return b, records
}

// wantHeld expects retention to spare an expired record, until the command that ends a hold is given a directory.
func wantHeld(t *testing.T, b *bt.Broker, topic bt.Topic, dir string) {
	t.Helper()
	c := bt.Dial(t, b.Addr)
	waits := func() int { return strings.Count(b.Log(), "wait until retention.hold") }
	before := waits()
	bt.Eventually(t, "retention has had its turns", func() bool { return waits() >= before+10 || c.LogStart(topic, 0) > 0 })
	bt.Want(t, "log start", c.LogStart(topic, 0), 0)
	bt.Want(t, "resume", millraceCommand(t, "kubernetes", "resume-retention", "--data-dir", dir).Run(), nil)
	bt.Eventually(t, "retention goes on", func() bool { return c.LogStart(topic, 0) == 1 })
}

func TestMetadataDirThatIsOlderHoldsRetention(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, nil)
	topic := b.NewTopic(t, 1, nil)
	retain := func(ms string) {
		bt.Want(t, "retention", bt.Dial(t, b.Addr).AlterTopic(topic.Name, bt.Change("retention.ms", 0, &ms)), 0)
	}
	retain("1")
	putBack := backUp(t, b, ".")
	retain("-1")
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("a"))
	putBack()
	putBack() // This takes the first hold away.
	wantHeld(t, b, topic, records)

	b.Kill(t)
	b.Restart(t)
	wantPath(t, b.DataDir+"/retention.hold", false)
}

// A named pipe in place of the copy stands for a disk that hangs. A change is waited for a second at most, so the test repeats until
// a commit was much faster than that.
func TestMetadataDirLetsCommitsPassAConfigChangeThatWaitsForTheRecordsDisk(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, nil)
	topic := b.NewTopic(t, 1, nil)
	member := b.NewMember(t, "group")
	member.Generation = -1
	copied := records + "/configs.json.copy"

	round := 0
	bt.Eventually(t, "a commit does not wait", func() bool {
		round++
		bt.Want(t, "make the pipe", syscall.Mkfifo(records+"/pipe", 0o600), nil)
		bt.Want(t, "put it in place", os.Rename(records+"/pipe", copied), nil)
		alter := millraceCommand(t, "topic", "alter", topic.Name, "--config", fmt.Sprint("retention.ms=", round), "--broker", b.Addr)
		bt.Want(t, "alter", alter.Start(), nil)
		var pipe *os.File
		bt.Eventually(t, "the broker reads the copy", func() bool {
			pipe, _ = os.OpenFile(copied, os.O_WRONLY|syscall.O_NONBLOCK, 0)
			return pipe != nil
		})

		began := time.Now()
		bt.Want(t, "commit", member.Commit(8, topic, int64(round), nil), 0)
		took := time.Since(began)

		pipe.Close()
		bt.Want(t, "altered", alter.Wait(), nil)
		bt.Eventually(t, "the copy is written", func() bool {
			info, err := os.Stat(copied)
			return err == nil && info.Mode().IsRegular()
		})
		return took < 200*time.Millisecond
	})
}

func TestMetadataDirHeedsAHoldBesideTheRecords(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, nil)
	bt.Want(t, "hold", os.WriteFile(records+"/retention.hold", nil, 0o644), nil)
	topic := b.NewTopic(t, 1, map[string]string{"retention.ms": "1"})
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("a"))
	wantHeld(t, b, topic, b.DataDir)
}

func TestMetadataDirAloneServesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustServe(t, kafkaFile(t, dir))
	bt.Want(t, "lose the disk", os.RemoveAll(dir+"/logs"), nil)
	if log, started := tryServe(t, kafkaFile(t, dir)); started || !strings.Contains(log, "take its entry out of") {
		t.Fatalf("want a refusal with the remedy:\n%s", log)
	}

	bt.Want(t, "give it up", os.WriteFile(dir+"/state/directories.json", []byte(`{"version": 1, "further": []}`), 0o644), nil)
	mustServe(t, kafkaFile(t, dir))
	wantPath(t, dir+"/logs/meta", false)
}

func TestMetadataDirGetsNoTieredRecords(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, map[string]string{"remote.log.storage.system.enable": "true"})
	b.Stop(t)
	wantPath(t, b.DataDir+"/tier", false)

	// Release 0.6.0 put the store beside the state, where it must stay in use.
	bt.Want(t, "move", os.Rename(records+"/tier", b.DataDir+"/tier"), nil)
	b.Restart(t)
	wantPath(t, records+"/tier", false)
}

const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

func TestMetadataDirThatIsOlderDoesNotOpenASecuredBroker(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := kafkaFile(t, dir)
	mustServe(t, file)
	bt.Want(t, "back up", os.CopyFS(dir+"/backup", os.DirFS(dir+"/state")), nil)
	mustServe(t, file, "--set=authorizer.class.name="+standardAuthorizer)
	bt.Want(t, "lose the state", os.RemoveAll(dir+"/state"), nil)
	bt.Want(t, "restore", os.Rename(dir+"/backup", dir+"/state"), nil)
	if log, started := tryServe(t, file); started || !strings.Contains(log, "last run with ACLs") {
		t.Fatalf("want a refusal:\n%s", log)
	}

	mustServe(t, file, "--set=millrace.security.downgrade=true")
	mustServe(t, file)
}

func TestMetadataDirIsFoundFromTheRecords(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, map[string]string{"authorizer.class.name": standardAuthorizer})
	f := func(succeeds bool, args ...string) {
		t.Helper()
		if out, err := millraceCommand(t, args...).CombinedOutput(); (err == nil) != succeeds {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	f(true, "user", "list", "--data-dir", records)
	b.Stop(t)
	f(true, "cluster", "recover", "--data-dir", records)

	bt.Want(t, "copy", os.CopyFS(records+"-copy", os.DirFS(records)), nil)
	f(false, "cluster", "recover", "--data-dir", records+"-copy")
}

func TestMetadataDirThatIsLostCostsAMemberNoRecords(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3)
	n := c.Nodes[2]
	state := n.DataDir + "-state"
	n.Settings["metadata.log.dir"] = state
	c.Start(t)
	topic := c.NewTopic(t, nil, []int32{n.ID})
	bt.Dial(t, n.Addr).MustProduce(topic, 0, bt.BatchOf("the only copy"))
	clusterID := *n.Metadata(t).ClusterID
	loseState := func() {
		n.Kill(t)
		bt.Want(t, "lose the state", os.RemoveAll(state), nil)
	}
	wantRefusal := func(advice string) {
		t.Helper()
		n.Spawn(t)
		n.AwaitExit(t)
		bt.Want(t, "the advice is to "+advice, strings.Contains(n.LogTail(1000), advice), true)
	}
	wantRecord := func() {
		t.Helper()
		n.Restart(t)
		conn := bt.Dial(t, n.Addr)
		bt.Eventually(t, "the record is served", func() bool { return conn.Fetch(topic, 0, 0).HighWatermark == 1 })
	}
	loseState()
	wantRecord()

	// Release 0.6.0 made no copy.
	loseState()
	bt.Want(t, "remove", os.Remove(n.DataDir+"/member.json.copy"), nil)
	wantRefusal("keeps its records")
	member := fmt.Appendf(nil, `{"version": 1, "cluster_id": %q, "node_id": %d}`, clusterID, n.ID)
	bt.Want(t, "write", os.WriteFile(state+"/member.json", member, 0o644), nil)
	wantRecord()

	// A directory that may have had partitions is not given up without the operator.
	loseState()
	n.Settings = map[string]string{"log.dirs": n.DataDir + "," + state}
	wantRefusal("copy member.json.copy")
	bt.Want(t, "copy", exec.Command("cp", n.DataDir+"/member.json.copy", state+"/member.json").Run(), nil)
	wantRecord()
}

func TestNewBrokersThatRaceForOneMetadataDirAllStart(t *testing.T) {
	cluster := bt.StartCluster(t, 3, "metadata.log.dir="+t.TempDir())
	ignoring := 0
	for _, n := range cluster.Nodes {
		ignoring += strings.Count(n.Log(), "metadata.log.dir is ignored")
	}
	bt.Want(t, "nodes that keep their state beside their records", ignoring, 2)
}

func TestHoldAndLostMetadataDirAreNamed(t *testing.T) {
	state := t.TempDir()
	b := bt.Start(t, map[string]string{"metadata.log.dir": state})
	f := func(want string, args ...string) {
		t.Helper()
		if out, _ := millraceCommand(t, args...).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%v lacks %q:\n%s", args, want, out)
		}
	}

	b.Stop(t)
	bt.Want(t, "write", os.WriteFile(state+"/retention.hold", nil, 0o644), nil)
	b.Restart(t)
	f("remove "+state+"/retention.hold", "cluster", "status", "--broker", b.Addr)

	b.Stop(t)
	bt.Want(t, "remove", os.RemoveAll(state), nil)
	f("the cluster state is no longer in "+state, "inspect", "--repair", "--data-dir", b.DataDir)
}

func TestRepairPromisesNoStartThatAnotherDirectoryPrevents(t *testing.T) {
	t.Parallel()
	b, records := stateApart(t, nil)
	state := b.DataDir
	bt.Dial(t, b.Addr).MustProduce(b.NewTopic(t, 1, nil), 0, bt.BatchOf("a"))
	b.Stop(t)
	f := func(dir string, code int, want string) {
		t.Helper()
		cmd := millraceCommand(t, "inspect", "--repair", "--data-dir", dir)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want exit code %d and %q:\n%s", dir, cmd.ProcessState, code, want, out)
		}
	}

	bt.Want(t, "unmount the records", os.Rename(records, records+"-away"), nil)
	f(state, 1, records+" is missing")
	bt.Want(t, "mount the records", os.Rename(records+"-away", records), nil)

	bt.Want(t, "unmount the state", os.Rename(state, state+"-away"), nil)
	f(records, 1, "the cluster state is no longer in "+state)
	if log, started := tryServe(t, "--data-dir", records, "--set=metadata.log.dir="+state); started {
		t.Fatalf("want a refusal:\n%s", log)
	}
	f(records, 1, "the cluster state is no longer in "+state)
	f(state, 1, records+" holds 1 shards")

	bt.Want(t, "remove the new state", os.RemoveAll(state), nil)
	bt.Want(t, "mount the state", os.Rename(state+"-away", state), nil)
	f(records, 0, "a broker starts")
	f(state, 0, "a broker starts")

	manifests, _ := filepath.Glob(state + "/meta/MANIFEST-*")
	for _, path := range manifests {
		bt.Want(t, "damage the state", os.Truncate(path, 10), nil)
	}
	f(records, 1, "inspect --repair --data-dir "+state)
}
