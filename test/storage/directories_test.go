package storage

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// twoDirs runs a broker on two data directories. If a size is given, the second is on a separate file system of that size.
func twoDirs(t *testing.T, secondSize string) (b *bt.Broker, second string) {
	t.Helper()
	if bt.Outside() != "" {
		t.Skip("needs directories of its own")
	}
	dir := t.TempDir()
	second = filepath.Join(dir, "second")
	if err := os.Mkdir(second, 0o755); err != nil {
		t.Fatal(err)
	}
	if secondSize != "" {
		bt.MountTmpfs(t, second, secondSize)
	}
	b, err := bt.Launch(dir, map[string]string{"log.dirs": filepath.Join(dir, "data") + "," + second, "log.segment.bytes": "1048576",
		bt.CompressAfter: "-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.End()
		if t.Failed() {
			t.Log(b.LogTail(6000))
		}
	})
	return b, second
}

// logDirs returns the directory of each partition of a topic, and the code of each directory.
func logDirs(c *bt.Conn, topic bt.Topic) (of map[int32]string, codes map[string]int16) {
	resp := c.Request(kmsg.NewPtrDescribeLogDirsRequest(), 4).(*kmsg.DescribeLogDirsResponse)
	of, codes = map[int32]string{}, map[string]int16{}
	for _, d := range resp.Dirs {
		codes[d.Dir] = d.ErrorCode
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic.Name && !p.IsFuture {
					of[p.Partition] = d.Dir
				}
			}
		}
	}
	return of, codes
}

// adminPage returns the status and the body of a path at the broker's admin endpoint.
func adminPage(t *testing.T, b *bt.Broker, path string) (int, string) {
	t.Helper()
	resp, err := http.Get("http://" + b.AdminAddr + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// TestDirectoriesShareATopic: partitions are spread over both directories and stay where they are.
func TestDirectoriesShareATopic(t *testing.T) {
	b, second := twoDirs(t, "")
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 4, nil)
	for p := range int32(4) {
		c.MustProduce(topic, p, bt.BatchOf("a", "b"))
	}
	before, _ := logDirs(c, topic)
	counts := map[string]int{}
	for _, dir := range before {
		counts[dir]++
	}
	bt.Want(t, "partitions in the first", counts[b.DataDir], 2)
	bt.Want(t, "partitions in the second", counts[second], 2)
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	after, _ := logDirs(c, topic)
	for p := range int32(4) {
		bt.Want(t, "directory after a kill", after[p], before[p])
		bt.Want(t, "log end after a kill", c.LogEnd(topic, p), 2)
	}
}

// TestDirectoryCannotBeOpened starts with one of two directories replaced by a file. Its partitions answer KAFKA_STORAGE_ERROR,
// even after another topic is created, and return when the directory does.
func TestDirectoryCannotBeOpened(t *testing.T) {
	b, second := twoDirs(t, "")
	c := bt.Dial(t, b.Addr)
	topic, empty := b.NewTopic(t, 2, nil), b.NewTopic(t, 2, nil)
	for p := range int32(2) {
		c.MustProduce(topic, p, bt.BatchOf("a"))
	}
	of, _ := logDirs(c, topic)
	emptyOf, _ := logDirs(c, empty)
	b.Stop(t) // the directory of an empty partition becomes durable only shortly after its creation
	b.Restart(t)
	b.Kill(t)
	aside := second + ".aside"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.Rename(second, aside))
	check(os.WriteFile(second, nil, 0o644))
	for range 2 {
		b.Restart(t)
		c = bt.Dial(t, b.Addr)
		_, codes := logDirs(c, topic)
		bt.Want(t, "code of the first directory", codes[b.DataDir], bt.ErrNone)
		bt.Want(t, "code of the second directory", codes[second], bt.ErrKafkaStorage)
		code := map[string]int16{b.DataDir: bt.ErrNone, second: bt.ErrKafkaStorage}
		for p := range int32(2) {
			bt.Want(t, "produce", c.Produce(topic, p, bt.BatchOf("b").Encode()).ErrorCode, code[of[p]])
			bt.Want(t, "fetch", c.Fetch(topic, p, 0).ErrorCode, code[of[p]])
			bt.Want(t, "list offsets", c.ListOffset(topic, p, -1).ErrorCode, code[of[p]])
			bt.Want(t, "fetch of a partition without records", c.Fetch(empty, p, 0).ErrorCode, code[emptyOf[p]])
		}
		fresh := b.NewTopic(t, 2, nil)
		c.MustProduce(fresh, 1, bt.BatchOf("a"))
		status, page := adminPage(t, b, "/readyz")
		bt.Want(t, "status of /readyz", status, http.StatusOK)
		_, metrics := adminPage(t, b, "/metrics")
		if !strings.Contains(page, second) || !strings.Contains(metrics, `millrace_engine_failed{directory="`+second+`"} 1`) {
			t.Errorf("not named by /readyz: %s or by /metrics", page)
		}
		b.Stop(t)
	}
	// An unmounted disk must not be mistaken for a new one either.
	check(os.Remove(second))
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	_, codes := logDirs(c, topic)
	bt.Want(t, "code of an empty directory", codes[second], bt.ErrKafkaStorage)
	b.Stop(t)
	check(os.RemoveAll(second))
	check(os.Rename(aside, second))
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	for p := range int32(2) {
		c.MustProduce(topic, p, bt.BatchOf("c"))
		c.MustProduce(empty, p, bt.BatchOf("c"))
	}
	back, _ := logDirs(c, topic)
	bt.Want(t, "directory when it is back", back[1], of[1])
}

// TestPartitionsGoWhereRoomIs uses one directory with much free space and one with little.
func TestPartitionsGoWhereRoomIs(t *testing.T) {
	b, second := twoDirs(t, "48m")
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 20, nil)
	of, _ := logDirs(c, topic)
	bt.Want(t, "partitions", len(of), 20)
	for p, dir := range of {
		if dir == second {
			t.Errorf("partition %d is where less room is", p)
		}
	}
}

// TestDirectoriesRefused checks that an invalid set of directories fails the start with a message that gives the remedy.
func TestDirectoriesRefused(t *testing.T) {
	b, second := twoDirs(t, "")
	b.Stop(t)
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	third := filepath.Join(filepath.Dir(second), "third")
	if err := os.Symlink(second, third); err != nil {
		t.Fatal(err)
	}
	f := func(wants string, dirs ...string) {
		t.Helper()
		text := serveFails(t, binary, strings.Join(dirs, ","))
		if !strings.Contains(text, wants) {
			t.Errorf("%v: %s\nwant %q", dirs, text, wants)
		}
	}
	f("each once", b.DataDir, second, third)
	f("put it back", b.DataDir)
}

// serveFails starts a broker that must refuse these directories, and returns its output.
func serveFails(t *testing.T, binary, dirs string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "serve", "--data-dir", dirs, "--listen", "127.0.0.1:0", "--set", "millrace.admin.listen=")
	text, err := cmd.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Fatalf("%s: no refusal: %v\n%s", dirs, err, text)
	}
	return string(text)
}
