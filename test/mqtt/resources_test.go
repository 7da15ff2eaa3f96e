package mqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"millrace/cmd/broker"
	"millrace/meta/config"
	"millrace/mqtt"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// embedded runs a broker in this process, for tests that look at its memory or its figures. They are not parallel.
func embedded(t *testing.T) (*fixture, *mqtt.Server) {
	values := config.Settings{}
	for name, value := range settings("log.dirs="+t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0",
		"millrace.admin.listen=", "millrace.net.slow.reader.ms=600000") {
		values[name] = config.Setting{Value: value}
	}
	parsed, err := config.ParseBroker(values)
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.Open(t.Context(), parsed, broker.Program{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close(context.Background()) })
	return &fixture{t, &bt.Broker{Addr: b.Addresses()[0]}, b.MQTT().Addresses()[0], nil}, b.MQTT()
}

func memory() (m runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

func TestQ04KeysThatAreNoNamesAreCounted(t *testing.T) {
	f, server := embedded(t)
	s := f.client(v5).Subscribe("#", 0)
	f.produce("mqtt", bt.Record{}, record("a/+", ""), record("\xff\xfe", ""), record(strings.Repeat("k", 65536), ""), record("good", "x"))
	s.Expect("good x q0")
	bt.Eventually(t, "the count", func() bool { return server.Metrics().Unnamed == 4 })
}

func TestQ49FullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bt.MountTmpfs(t, dir, "64m")
	b, err := bt.Launch(dir, settings(bt.CompressAfter+"=-1"))
	if err != nil {
		t.Fatal(err)
	}
	defer b.End()
	f, large, hog := on(t, b), strings.Repeat("x", 900_000), filepath.Join(dir, "hog")
	modern, old, acknowledged := f.client(v5).Publish(retained("r", "x")), f.client(v3), 0
	f.equal(errors.Is(os.WriteFile(hog, make([]byte, 64<<20), 0o600), syscall.ENOSPC), true)
	for send(modern, message("modern", large, 1)).Expect("40*").String() != "40 000197" {
		acknowledged++
	}
	send(old, message("old", large+"longer", 1)).Ping()
	f.client(v3).Subscribe("r", 0).Expect("r x q0 retain")
	os.Remove(hog)
	old.Expect("40 0001")
	modern.Publish(message("modern", large, 1))
	f.equal([]int{len(f.consume("mqtt", 0, "modern")), len(f.consume("mqtt", 0, "old"))}, []int{acknowledged + 1, 1})
}

func TestQ50StalledSubscriberCostsLittleMemory(t *testing.T) {
	f, _ := embedded(t)
	s, c, padding := f.client(v3).Subscribe("a", 0), f.client(v3), strings.Repeat("x", 1000)
	before := memory()
	var raw []byte
	for i := range 20_000 {
		raw = new(message("a", fmt.Sprint(i, padding), 0)).Append(raw, v3)
		if i%20 == 19 {
			c.Send(raw).Ping()
			raw = raw[:0]
		}
	}
	if grown := int64(memory().HeapAlloc - before.HeapAlloc); grown > 2<<20 {
		t.Errorf("the heap grew by %d bytes", grown)
	}
	for i := range 20_000 {
		s.Expect(fmt.Sprintf("a %dx*", i))
	}
}

func TestMessagesAllocateNothing(t *testing.T) {
	f, _ := embedded(t)
	const burst, rounds = 100, 100
	s, c := f.client(v5).Subscribe("a/+", 1), f.client(v5)
	raw := bytes.Repeat(new(message("a/b", "x", 1, user("k", "v").WithNumber(packet.MessageExpiry, 1000)...)).Append(nil, v5), burst)
	buffer, id, before := make([]byte, len(raw)), uint16(0), memory()
	for range rounds {
		io.ReadFull(c.Send(raw).Conn, buffer[:4*burst])
		if _, err := io.ReadFull(s.Conn, buffer); err != nil {
			t.Fatal(err)
		}
		acks := buffer[:0]
		for range burst {
			id++
			acks = packet.AppendAck(acks, v5, packet.TypePuback, id, packet.Success)
		}
		s.Send(acks)
	}
	if n := memory().Mallocs - before.Mallocs; n > burst*rounds/2 {
		t.Errorf("%d allocations for %d messages", n, burst*rounds)
	}
}

func TestSessionsAreListedWithTheirBacklog(t *testing.T) {
	f, server := embedded(t)
	f.connect(persistent(v3, "s-away"), newSession).Subscribe("a/#", 1).Disconnect()
	f.connect(persistent(v3, "s-idle"), newSession)
	f.connect(persistent(v3, "s-slow"), newSession).Subscribe("a", 1)
	f.publishRange(f.client(v3), "a", 0, 2000)
	bt.Eventually(t, "the metrics", func() bool {
		m := server.Metrics()
		return m.Clients == 3 && m.Sessions == 4 && m.OfflineSessions == 1 && m.Published == 2000 && m.Queued+m.Lag == 2000
	})
	list, more, err := server.Sessions(t.Context(), "s-", 3)
	got := fmt.Sprint(more, err)
	for _, s := range list {
		got += fmt.Sprint("; ", s.ClientID, s.Subscriptions, s.Connected, s.Inflight+s.Queued+int(s.Lag))
	}
	f.equal(got, "false <nil>; s-slow[{a 1}] true 2000; s-idle[] true 0; s-away[{a/# 1}] false 2000")
	list, more, _ = server.Sessions(t.Context(), "", 1)
	f.equal(len(list) == 1 && more, true)
}
