package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// pollInterval is how often a consumer checks whether it is still making progress.
const pollInterval = 500 * time.Millisecond

// patience decides when a consumer gives up, since the client itself retries forever. It tracks the next offset and the last
// error of each partition of a topic.
type patience struct {
	topic   string
	timeout time.Duration
	next    map[int32]int64
	last    map[int32]error // The last error since the partition last advanced.
	waited  time.Duration   // Time spent waiting for the broker since the last record.

	storeHint storeHint
	round     time.Duration   // Time waited since the last check for stalled partitions.
	atRound   map[int32]int64 // A copy of next at that check.
}

// askStoreHint returns advice if the records at an offset are known to be only in the object store, and "" otherwise. fails
// reports whether the store is failing.
type storeHint func(topic string, partition int32, offset int64) (hint string, fails bool)

func newPatience(topic string, timeout time.Duration, starts map[int32]int64, hint storeHint) *patience {
	return &patience{
		topic: topic, timeout: timeout, storeHint: hint,
		next: maps.Clone(starts), last: map[int32]error{}, atRound: maps.Clone(starts),
	}
}

// wait adds time spent waiting for the broker, as opposed to printing.
func (p *patience) wait(d time.Duration) { p.waited, p.round = p.waited+d, p.round+d }

// roundOver reports whether it is time to call stalled.
func (p *patience) roundOver() bool { return p.round >= p.timeout }

// stalled serves consumers for which receiving nothing is normal. It picks a random partition that is below its end and has not
// advanced since the last call, and returns an error if the object store is failing for it.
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

// hint returns the object store's hint for a partition's next records, or otherwise if there is none.
func (p *patience) hint(partition int32, otherwise string) string {
	hint, _ := p.storeHint(p.topic, partition, p.next[partition])
	return cmp.Or(hint, otherwise)
}

// advance notes that a partition's records below next have arrived.
func (p *patience) advance(partition int32, next int64) {
	if partition < 0 {
		return
	}
	p.next[partition] = next
	delete(p.last, partition)
	p.waited = 0
}

// failed records a partition's error. It returns the error with advice if retrying cannot help, and nil otherwise.
func (p *patience) failed(partition int32, err error) error {
	p.last[partition] = err
	// The protocol marks CORRUPT_MESSAGE as retriable because another replica may be intact, but the client would only ask the
	// same leader for the same offset again.
	if remote.IsRetriable(err) && !errors.Is(err, kerr.CorruptMessage) {
		return nil
	}
	return p.explain(partition, err)
}

// over returns an error if records are still missing and none has arrived within the timeout, and nil otherwise.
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
	hint := p.hint(partitions[0],
		"`millrace cluster status` shows whether it still runs and whether an object store fails; --timeout waits longer")
	return fmt.Errorf("%s: the broker has returned no records and no error for %v; %s", p.place(partitions[0]), p.timeout, hint)
}

func (p *patience) explain(partition int32, err error) error {
	inspect := fmt.Sprintf("`millrace inspect --data-dir DIR --topic %s --partition %d` on the broker's host shows what is damaged",
		p.topic, partition)
	hint := ""
	switch {
	case errors.Is(err, kerr.CorruptMessage):
		hint = "the stored records are damaged there; " + inspect + ", and --from with a later offset skips it"
	case errors.Is(err, kerr.KafkaStorageError):
		hint = p.hint(partition, "the broker cannot read them; its log says why, and "+inspect)
	case remote.IsRetriable(err):
		hint = fmt.Sprintf("this has lasted for %v; --timeout waits longer", p.timeout)
	default:
		return remote.Explain(p.topic, fmt.Errorf("partition %d offset %d: %w", partition, p.next[partition], err))
	}
	return &remote.HintedError{Text: fmt.Sprintf("%s: %s; %s", p.place(partition), base.Brief(err), hint), Err: err}
}
