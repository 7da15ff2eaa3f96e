package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// pollInterval is how often a consumer looks whether it still gets on.
const pollInterval = 500 * time.Millisecond

// patience knows where each partition of a topic is read next and what the broker said of it last, and tells
// when to give up: the client itself retries for ever.
type patience struct {
	topic   string
	timeout time.Duration
	next    map[int32]int64
	last    map[int32]error // since the partition got on
	waited  time.Duration   // for the broker, since the last record came

	storeHint storeHint
	round     time.Duration   // waited since the last look for stalled partitions
	atRound   map[int32]int64 // next as of that look
}

// storeHint returns "" unless the records at an offset are known to be only in the object store, and whether that fails.
type storeHint func(topic string, partition int32, offset int64) (hint string, fails bool)

func newPatience(topic string, timeout time.Duration, starts map[int32]int64, hint storeHint) *patience {
	return &patience{topic: topic, timeout: timeout, next: maps.Clone(starts), last: map[int32]error{}, storeHint: hint, atRound: maps.Clone(starts)}
}

// wait counts time that was spent on the broker, rather than on printing.
func (p *patience) wait(d time.Duration) { p.waited, p.round = p.waited+d, p.round+d }

// roundOver reports whether it is time to call stalled.
func (p *patience) roundOver() bool { return p.round >= p.timeout }

// stalled is for consumers to whom silence is no fault. It returns an error if the object store fails a partition that is short of
// its end and has not got on since the last call. It asks about one of those, a random one.
func (p *patience) stalled(ends map[int32]int64) error {
	before := p.atRound
	p.round, p.atRound = 0, maps.Clone(p.next)
	for partition, end := range ends {
		if at, known := before[partition]; known && at == p.next[partition] && at < end {
			if hint, fails := p.storeHint(p.topic, partition, at); fails {
				return fmt.Errorf("%s: %s", p.place(partition), hint)
			}
			break
		}
	}
	return nil
}

func (p *patience) place(partition int32) string {
	return fmt.Sprintf("topic %s partition %d offset %d", p.topic, partition, p.next[partition])
}

// hint is that of the object store for a partition's next records, or else the given one.
func (p *patience) hint(partition int32, otherwise string) string {
	hint, _ := p.storeHint(p.topic, partition, p.next[partition])
	return cmp.Or(hint, otherwise)
}

// advance notes that the records of a partition before next have come.
func (p *patience) advance(partition int32, next int64) {
	if partition < 0 {
		return
	}
	p.next[partition] = next
	delete(p.last, partition)
	p.waited = 0
}

// failed notes an error of a partition, and returns it explained where no retry heals it.
func (p *patience) failed(partition int32, err error) error {
	p.last[partition] = err
	// The protocol calls damage retriable, as another replica may have the records whole; the client asks the
	// leader again, and with the same offset.
	if isRetriable(err) && !errors.Is(err, kerr.CorruptMessage) {
		return nil
	}
	return p.explain(partition, err)
}

// over returns why no record has come for the timeout while some are missing, nil while there is hope.
func (p *patience) over(missing map[int32]int64) error {
	if len(missing) == 0 || p.waited < p.timeout {
		return nil
	}
	partitions := slices.Sorted(maps.Keys(missing))
	for _, partition := range partitions {
		if err := p.last[partition]; err != nil {
			return p.explain(partition, err)
		}
	}
	hint := p.hint(partitions[0], "`millrace cluster status` shows whether it still runs and whether an object store fails; --timeout waits longer")
	return fmt.Errorf("%s: the broker has given nothing for %v and no error; %s", p.place(partitions[0]), p.timeout, hint)
}

func (p *patience) explain(partition int32, err error) error {
	inspect := fmt.Sprintf("`millrace inspect --data-dir DIR --topic %s --partition %d` on the broker's host shows what is damaged", p.topic, partition)
	hint := ""
	switch {
	case errors.Is(err, kerr.CorruptMessage):
		hint = "the stored records are damaged there; " + inspect + ", and --from an offset behind it reads on"
	case errors.Is(err, kerr.KafkaStorageError):
		hint = p.hint(partition, "the broker cannot read them; its log says why, and "+inspect)
	case isRetriable(err):
		hint = fmt.Sprintf("this has lasted for %v; --timeout waits longer", p.timeout)
	default:
		return explain(p.topic, fmt.Errorf("partition %d offset %d: %w", partition, p.next[partition], err))
	}
	return &hinted{text: fmt.Sprintf("%s: %s; %s", p.place(partition), brief(err), hint), err: err}
}
