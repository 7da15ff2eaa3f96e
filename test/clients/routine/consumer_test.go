package routine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// consumer is a group of a library's clients. It remembers what all its members have read.
type consumer struct {
	library
	group   string
	topics  []string
	members []*process
	broken  bool // It had a fault, and is not waited for again.

	mu       sync.Mutex
	received map[position]string
}

type position struct {
	partition
	offset int64
}

func (c *consumer) handle(words []string) {
	var at position
	var value string
	fmt.Sscan(strings.Join(words[1:], " "), &at.topic, &at.number, &at.offset, &value) // A garbled record fails the comparison.

	c.mu.Lock()
	defer c.mu.Unlock()
	c.received[at] = value
}

// difference describes the first record of the logs that the group has not read as it is stored, or returns "".
func (c *consumer) difference(logs map[partition][]stored) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, log := range logs {
		if !slices.Contains(c.topics, p.topic) {
			continue
		}
		for _, r := range log {
			if got := c.received[position{p, r.offset}]; got != r.value {
				return fmt.Sprintf("it has %q for %s at the offset %d of %v", got, r.value, r.offset, p)
			}
		}
	}
	return ""
}

// judge waits until the group has read the logs, and returns its fault, if any.
func (c *consumer) judge(logs map[partition][]stored) map[string]string {
	if c.broken {
		return nil
	}
	inTime(func() bool { return c.difference(logs) == "" || slices.ContainsFunc(c.members, (*process).ended) })

	if i := slices.IndexFunc(c.members, (*process).ended); i >= 0 {
		c.broken = true
		return map[string]string{"crashes": c.members[i].logEnd()}
	}
	if difference := c.difference(logs); difference != "" {
		c.broken = true
		return map[string]string{"misses": difference + "; " + c.members[0].logEnd()}
	}
	return nil
}

// leave closes the oldest member.
func (c *consumer) leave() {
	c.members[0].close()
	c.members = c.members[1:]
}
