package old

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	// supersededKey is the key of the first record of each batch, so that compaction leaves gaps. All other keys are unique.
	supersededKey = "superseded"
	batchRecords  = 4
	batchPause    = 100 * time.Millisecond
)

type partition struct {
	topic  string
	number int32
}

type record struct {
	partition
	offset     int64
	key, value string // No two records are sent with the same value.
}

func (r record) compactable() bool { return r.topic == compacted && r.key == supersededKey }

type batch struct {
	partition
	codec   string
	records []record
}

// client is a producer and a consumer of all topics.
type client struct {
	name   string
	codecs []string
	send   func(batch) error
	close  func()

	mu       sync.Mutex
	acked    []batch
	failures []error
	received []record
	values   map[string]bool // of received
	exited   bool
	exitErr  error
}

func (c *client) receive(r record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.values == nil {
		c.values = map[string]bool{}
	}
	c.received, c.values[r.value] = append(c.received, r), true
}

func (c *client) exit(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exited, c.exitErr = true, err
}

func (c *client) ended() (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exited, c.exitErr
}

// produce writes to each partition in turn, and changes the codec after each round. What fails is not sent again: the next batch has
// new records, so every acknowledged record must be stored once and in order.
func (c *client) produce(stop <-chan struct{}) {
	all := partitions()
	for sent, acked := 0, 0; ; sent++ {
		select {
		case <-stop:
			return
		case <-time.After(batchPause):
		}
		b := batch{partition: all[acked%len(all)], codec: c.codecs[acked/len(all)%len(c.codecs)]}
		for i := range batchRecords {
			key := fmt.Sprint(c.name, "-", sent, "-", i)
			b.records = append(b.records, record{partition: b.partition, key: key, value: key + strings.Repeat(".", 100)})
		}
		b.records[0].key = supersededKey
		err := c.send(b)
		c.mu.Lock()
		if err == nil {
			c.acked, acked = append(c.acked, b), acked+1
		} else {
			c.failures = append(c.failures, err)
		}
		c.mu.Unlock()
	}
}

func (c *client) batches() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acked)
}

// await waits for a condition, which is called with the client locked.
func (c *client) await(t *testing.T, what string, cond func() bool) {
	t.Helper()
	eventually(t, c.name+" "+what, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.exited {
			t.Fatalf("%s has exited: %v", c.name, c.exitErr)
		}
		return cond()
	})
}

func (c *client) awaitRecords(t *testing.T, records []record) {
	t.Helper()
	c.await(t, "reads to the end", func() bool { return !slices.ContainsFunc(records, func(r record) bool { return !c.values[r.value] }) })
}

func (c *client) logFigures(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.Logf("%s: %d batches acknowledged, %d failed; %d records read, %d of them again; last failure: %v", c.name, len(c.acked),
		len(c.failures), len(c.received), len(c.received)-len(c.values), c.failures[max(0, len(c.failures)-1):])
}
