// Package omb parses the workload and driver files of the OpenMessaging Benchmark. Keys, units and defaults are its own.
package omb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// The values of Workload.Keys.
const (
	NoKey      = "NO_KEY"
	RoundRobin = "KEY_ROUND_ROBIN"
	RandomKey  = "RANDOM_NANO"
)

// The highest rate, in records per second, and the largest value.
const (
	RateMax      = 1_000_000_000
	SizeBytesMax = 32 << 20
)

// Workload is the content of a file.
type Workload struct {
	Name          string
	Topics        int
	Partitions    int // of each topic
	Producers     int // of each topic
	Subscriptions int // of each topic
	Consumers     int // of each subscription
	Keys          string
	SizeBytes     int
	PayloadFile   string  // If it is empty, the values are generated.
	RandomRatio   float64 // The fraction of random bytes in a generated value; the others are zero.
	Pool          int     // The number of generated values.
	Rate          float64 // Records per second of all producers, or 0 to search for the highest.
	BacklogBytes  int64   // of all subscriptions together
	DrainRatio    float64
	Duration      time.Duration
	Warmup        time.Duration
}

// Parse reads a file whose lines end in LF. Its error lists all faults, with their lines. An unknown key is one of them, unless
// lenient is set or a fork of the benchmark has it: then it is returned in ignored.
func Parse(text []byte, lenient bool) (w Workload, ignored []string, err error) {
	p, err := newParser(text, "workload")
	if err != nil {
		return Workload{}, nil, err
	}
	if p.find("driverClass") != nil {
		return Workload{}, nil, errors.New("this is a driver file, not a workload: give it with --driver")
	}
	p.known = nil
	w = p.workload()
	for _, e := range p.entries {
		if !e.used && (lenient || isOfFork(e.key)) {
			ignored = append(ignored, e.key)
		} else if !e.used {
			p.fault(e, "is not a key of a workload, which has %s; --ignore-unknown-keys skips it", strings.Join(p.known, ", "))
		}
	}
	return w, ignored, errors.Join(p.faults...)
}

// isOfFork reports whether a key is in the files that forks of the benchmark publish, and so is no slip of the user's.
func isOfFork(key string) bool {
	return slices.Contains([]string{"acceptableBacklog", "ensureTopicsAreReady", "messageRateReceivedForSubscription",
		"producerIncrementRate", "producerIncrementSeconds", "producerPauseDuringDrain", "producerPermits", "producerStartRate"}, key)
}

// newParser reads the keys of a file. Its errors say what kind of file was expected.
func newParser(text []byte, kind string) (*parser, error) {
	root, err := decode(text, kind)
	if err != nil {
		return nil, err
	}
	if keys := len(root.Content) / 2; keys > keysMax {
		return nil, fmt.Errorf("this has %d keys, and so is not a %s, which has about twenty at most", keys, kind)
	}
	p := &parser{}
	for pair := range slices.Chunk(root.Content, 2) {
		p.add(pair[0], pair[1])
	}
	return p, nil
}

// decode returns the file's only mapping. Text from a web page has no-break spaces, and a comment may be in any encoding.
func decode(text []byte, kind string) (root *yaml.Node, _ error) {
	text = bytes.ReplaceAll(bytes.ToValidUTF8(text, []byte("?")), []byte("\u00a0"), []byte(" "))
	// Some forks publish templates. A variable stands for its default, which flags can override.
	text = regexp.MustCompile(`\$\{\w+:-([^}\n]*)\}`).ReplaceAll(text, []byte("$1"))
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF) && root == nil:
			return nil, errors.New("an empty file is not a " + kind)
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, fmt.Errorf("not valid YAML: %s; write each line as `key: value`, without tabs, and quote a name with a colon",
				strings.TrimPrefix(err.Error(), "yaml: "))
		case len(document.Content) == 0 || document.Content[0].Tag == "!!null":
		case root != nil:
			return nil, fmt.Errorf("line %d: a second %s begins; give each its own file", document.Content[0].Line, kind)
		case document.Content[0].Kind != yaml.MappingNode:
			return nil, fmt.Errorf("line %d: not a %s, whose lines are `key: value`", document.Content[0].Line, kind)
		default:
			root = document.Content[0]
		}
	}
}

type entry struct {
	key, value string
	line       int
	used       bool
	nested     bool // The value is a list or a mapping.
}

type parser struct {
	entries []*entry
	known   []string // The keys that were asked for.
	faults  []error
}

func (p *parser) fault(e *entry, format string, args ...any) {
	p.faults = append(p.faults, fmt.Errorf("line %d: %.60q "+format, append([]any{e.line, e.key}, args...)...))
}

// folded makes the spellings of a key or a constant equal.
func folded(s string) string {
	return strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToLower(s))
}

func (p *parser) add(key, value *yaml.Node) {
	if value.Kind == yaml.AliasNode {
		value = value.Alias
	}
	e := &entry{key: key.Value, value: strings.TrimSpace(value.Value), line: key.Line, nested: value.Kind != yaml.ScalarNode}
	switch i := slices.IndexFunc(p.entries, func(other *entry) bool { return folded(other.key) == folded(e.key) }); {
	case i >= 0:
		p.fault(e, "is already in line %d", p.entries[i].line)
	case value.Tag == "!!null" && folded(e.key) == folded("producerRate"): // Its default is a full load, which nobody should get by a slip.
		p.fault(e, "is empty: write the records per second, or 0 to search for the highest rate")
	case value.Tag != "!!null":
		p.entries = append(p.entries, e)
	}
}

// keysMax bounds the work on a file that is something else.
const keysMax = 100

func (p *parser) find(key string) *entry {
	p.known = append(p.known, key)
	for _, e := range p.entries {
		if folded(e.key) == folded(key) {
			e.used = true
			if e.nested {
				p.fault(e, "must have a single value")
				return nil
			}
			return e
		}
	}
	return nil
}

func (p *parser) text(key string) string {
	if e := p.find(key); e != nil {
		return e.value
	}
	return ""
}

// choice returns the index of the key's value, or 0 if it is absent.
func (p *parser) choice(key string, values ...string) int {
	e := p.find(key)
	if e == nil {
		return 0
	}
	i := slices.IndexFunc(values, func(v string) bool { return folded(v) == folded(e.value) })
	if i < 0 {
		p.fault(e, "is %.60q, but must be one of %s", e.value, strings.Join(values, ", "))
	}
	return max(i, 0)
}

// required in place of a default makes a key's absence a fault.
const required = -1

func (p *parser) number(key string, absent, low, high float64, whole bool) float64 {
	e := p.find(key)
	if e == nil {
		if absent == required {
			p.faults = append(p.faults, fmt.Errorf("%s is missing", key))
		}
		return absent
	}
	n, err := strconv.ParseFloat(strings.ReplaceAll(e.value, "_", ""), 64)
	switch grouped := regexp.MustCompile(`^[1-9]\d{0,2}\.000$`).MatchString(e.value); {
	case err != nil || grouped && high > 1:
		p.fault(e, "is %.60q: write a plain number like 10000 or 0.5, without a unit or thousands separators", e.value)
	case !(n >= low && n <= high):
		p.fault(e, "is %s, but must be between %s and %s", e.value, plain(low), plain(high))
	case whole && n != math.Trunc(n):
		p.fault(e, "is %s, but must be a whole number", e.value)
	default:
		return n
	}
	return low
}

func plain(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

func (p *parser) count(key string, absent, low, high float64) int {
	return int(p.number(key, absent, low, high, true))
}

func (p *parser) minutes(key string, absent, low float64) time.Duration {
	const year = 365 * 24 * 60
	return time.Duration(p.number(key, absent, low, year, false) * float64(time.Minute))
}

func (p *parser) workload() Workload {
	keys := []string{NoKey, RoundRobin, RandomKey}
	w := Workload{
		Name:          p.text("name"),
		Topics:        p.count("topics", required, 1, 1e6),
		Partitions:    p.count("partitionsPerTopic", required, 1, 1e5),
		Keys:          keys[p.choice("keyDistributor", keys...)],
		SizeBytes:     p.count("messageSize", required, 1, SizeBytesMax),
		PayloadFile:   strings.ReplaceAll(p.text("payloadFile"), `\`, "/"),
		RandomRatio:   p.number("randomBytesRatio", 0, 0, 1, false),
		Pool:          p.count("randomizedPayloadPoolSize", 0, 0, 1e6),
		Subscriptions: p.count("subscriptionsPerTopic", 0, 0, 1e4),
		Producers:     p.count("producersPerTopic", required, 1, 1e4),
		Rate:          p.number("producerRate", 0, 0, RateMax, true),
		BacklogBytes:  int64(p.number("consumerBacklogSizeGB", 0, 0, 1e6, false) * (1 << 30)),
		DrainRatio:    p.number("backlogDrainRatio", 1, 0, 1, false),
		Duration:      p.minutes("testDurationMinutes", required, 0.001),
		Warmup:        p.minutes("warmupDurationMinutes", 1, 0),
	}
	absent := 0.0
	if w.Subscriptions > 0 {
		absent = required
	}
	w.Consumers = p.count("consumerPerSubscription", absent, 0, 1e4)
	if w.Subscriptions == 0 || w.Consumers == 0 {
		w.Subscriptions, w.Consumers = 0, 0
	}
	if randomized := p.choice("useRandomizedPayloads", "false", "true", "no", "yes", "off", "on")%2 == 1; randomized {
		w.PayloadFile = ""
	} else {
		w.RandomRatio = 1
	}
	return w
}
