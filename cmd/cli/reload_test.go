package cli

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// logged waits until the broker has logged a line with all of these.
func (c *child) logged(parts ...string) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
	lines:
		for line := range strings.Lines(c.text()) {
			for _, part := range parts {
				if !strings.Contains(line, part) {
					continue lines
				}
			}
			return
		}
		select {
		case <-c.done:
			c.t.Fatalf("the broker ended:\n%s", c.text())
		case <-time.After(5 * time.Millisecond):
		}
	}
	c.t.Fatalf("%q is not logged:\n%s", parts, c.text())
}

// serveFile starts a broker with text as its settings file. It returns a function that replaces the file and makes the broker
// reload it.
func serveFile(t *testing.T, text string) (c *child, read func(text string)) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "broker.properties")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(text)
	c = serve(t, filepath.Join(dir, "data"), "--config", file)
	return c, func(text string) {
		write(text)
		if err := c.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReload makes a running broker reload its settings. Dynamic ones take effect, invalid ones change nothing, and the
// cluster's dynamic configs take precedence.
func TestReload(t *testing.T) {
	c, read := serveFile(t, "num.partitions=2\n")
	defer c.end(syscall.SIGTERM)
	f := func(want string, args ...string) {
		t.Helper()
		if code, out, errOut := run(t, "", append(args, "--broker", c.address)...); code != 0 || !strings.Contains(out, want) {
			t.Fatalf("%q: code %d, %q, %q; want %q", args, code, out, errOut, want)
		}
	}
	// closed sends bytes that make the broker close the connection, which netio logs at debug level.
	closed := func() {
		t.Helper()
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write([]byte("GET / HTTP/1.1\r\n")); err != nil {
			t.Fatal(err)
		}
		c.logged(`"level":"DEBUG"`, "closing connection", `"component":"netio"`, conn.LocalAddr().String())
	}
	awaitRetention := func(want string) {
		t.Helper()
		for deadline := time.Now().Add(2 * time.Minute); ; {
			code, out, errOut := run(t, "", "config", "describe", "topic", "a", "retention.ms", "--broker", c.address)
			if code == 0 && strings.Contains(out, want) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("code %d, %q, %q; want %s", code, out, errOut, want)
			}
		}
	}
	f("", "topic", "create", "a")
	f("604800000", "config", "describe", "topic", "a", "retention.ms")
	read("num.partitions=3\nlog.retention.ms=86400000\nmillrace.log.level=info,netio=debug\n")
	c.logged("next start", `"settings":"num.partitions"`)
	awaitRetention("86400000")
	f("info,netio=debug", "config", "describe", "broker", "1", "millrace.log.level")
	closed()
	read("log.retention.ms=1000\nmillrace.log.level=info,disk=loud\n")
	c.logged("settings stay as they were", "no component", "disk")
	f("86400000", "config", "describe", "topic", "a", "retention.ms")
	read("")
	awaitRetention("604800000")
	f("changed 1 config", "config", "set", "broker", "1", "millrace.log.level=error,netio=debug")
	closed()
}

// TestReloadCompaction reloads the compaction settings. Compaction starts at once instead of in an hour, an invalid rate
// changes nothing, and static settings wait for a restart.
func TestReloadCompaction(t *testing.T) {
	c, read := serveFile(t, "log.cleaner.backoff.ms=3600000\n")
	defer c.end(syscall.SIGTERM)
	f := func(in, want string, args ...string) {
		t.Helper()
		if code, out, errOut := run(t, in, append(args, "--broker", c.address)...); code != 0 || !strings.Contains(out+errOut, want) {
			t.Fatalf("%q: code %d, %.200q, %q; want %q", args, code, out, errOut, want)
		}
	}
	f("", "created a", "topic", "create", "a", "-c", "cleanup.policy=compact",
		"-c", "segment.bytes=1048576", "-c", "min.cleanable.dirty.ratio=0")
	fill := func() {
		f(strings.Repeat("k:"+strings.Repeat("x", 600_000)+"\n", 4), "produced 4 records", "produce", "a", "-K", ":")
	}
	compacted := func() { c.logged("shard compacted", `"records_removed":`, `"topic":"a"`) }
	fill()
	read("log.cleaner.backoff.ms=3600000\nlog.cleaner.io.max.bytes.per.second=0\n")
	c.logged("settings stay as they were", "log.cleaner.io.max.bytes.per.second", "1024")
	if strings.Contains(c.text(), "shard compacted") {
		t.Fatal("compacted within the hour")
	}
	read("log.cleaner.backoff.ms=20\nlog.cleaner.io.max.bytes.per.second=1e9\n" +
		"log.cleaner.dedupe.buffer.size=1048576\nlog.cleaner.enable=false\n")
	c.logged("next start", `"settings":"log.cleaner.enable"`)
	compacted()
	f("", "1048576", "config", "describe", "broker", "1", "log.cleaner.dedupe.buffer.size")
	f("", "STATIC_BROKER_CONFIG", "config", "describe", "broker", "1", "log.cleaner.backoff.ms")
	f("", "changed", "config", "set", "brokers", "log.cleaner.backoff.ms=3600000") // counts before the file
	f("", "DYNAMIC_DEFAULT_BROKER_CONFIG", "config", "describe", "broker", "1", "log.cleaner.backoff.ms")
}
