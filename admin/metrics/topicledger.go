package metrics

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"millrace/engine"
	"millrace/engine/model"
)

// trafficFigures describes the counters that exist for each topic.
var trafficFigures = [...]struct {
	name, help string
	read       func(*engine.Throughput) int64
}{
	{"in_bytes_total", "Bytes that clients have written here, without followers' copies",
		func(t *engine.Throughput) int64 { return t.BytesIn.Load() }},
	{"in_records_total", "Records that clients have written here, without followers' copies",
		func(t *engine.Throughput) int64 { return t.RecordsIn.Load() }},
	{"in_batches_total", "Batches that clients have written here, without followers' copies",
		func(t *engine.Throughput) int64 { return t.Appends.Load() }},
	{"refused_batches_total", "Batches of Kafka producers that were not stored although this node leads their partition",
		func(t *engine.Throughput) int64 { return t.RefusedAppends.Load() }},
	{"out_bytes_total", "Bytes of batches sent to Kafka consumers and share groups",
		func(t *engine.Throughput) int64 { return t.BytesOut.Load() }},
	{"reads_total", "Reads of a partition that sent records to a Kafka consumer or a share group",
		func(t *engine.Throughput) int64 { return t.Reads.Load() }},
	{"failed_reads_total", "Reads of a partition that met damage or a failing disk",
		func(t *engine.Throughput) int64 { return t.FailedReads.Load() }},
}

// traffic holds a value for each of trafficFigures.
type traffic [len(trafficFigures)]int64

func (t *traffic) add(more traffic) {
	for i := range t {
		t[i] += more[i]
	}
}

// addCounters adds the current values of a replica's counters, which may be nil.
func (t *traffic) addCounters(counters *engine.Throughput) {
	for i := 0; counters != nil && i < len(t); i++ {
		t[i] += trafficFigures[i].read(counters)
	}
}

// topicIdleAfter is how long a topic without traffic keeps its series against one with traffic.
const topicIdleAfter = time.Hour

// topicLedger turns the counters of this node's replicas into totals by topic. Prometheus takes any fall of a counter for a
// restart and the rest for new traffic, so no total falls when a replica leaves, a topic is deleted or other topics are shown.
type topicLedger struct {
	accounts map[model.TopicID]*topicAccount
	all      traffic
	other    traffic // What topics have added while they had no series.
}

// topicAccount is one topic in a topicLedger.
type topicAccount struct {
	name     string
	bytes    int64                // The size of its replicas on this node.
	counters []*engine.Throughput // By partition, the last that were seen; nil where this node has had no replica.
	retired  traffic              // The last values of the counters that were replaced.
	total    traffic
	added    traffic   // Since the previous scrape.
	active   time.Time // The last scrape that found new traffic.
	shown    bool
}

// track notes the current counters of a partition's replica.
func (a *topicAccount) track(partition int, counters *engine.Throughput) {
	if missing := partition + 1 - len(a.counters); missing > 0 {
		a.counters = append(a.counters, make([]*engine.Throughput, missing)...)
	}
	if old := a.counters[partition]; old != counters {
		a.retired.addCounters(old)
		a.counters[partition] = counters
	}
}

func (a *topicAccount) update(now time.Time) {
	total := a.retired
	for _, counters := range a.counters {
		total.addCounters(counters)
	}
	for i := range total {
		a.added[i] = total[i] - a.total[i]
	}
	if total != a.total {
		a.total, a.active = total, now
	}
}

// rank is higher for a topic in use than for an idle one. Among either, it is higher for a topic that has series already, so
// that series do not come and go.
func (a *topicAccount) rank(now time.Time) int {
	return 2*oneIf(now.Sub(a.active) < topicIdleAfter) + oneIf(a.shown)
}

// settle replaces the accounts, whose replicas have been tracked, and brings the totals up to date. It returns the topics that
// get series, of which there are no more than most, and the rest.
func (l *topicLedger) settle(accounts map[model.TopicID]*topicAccount, most int, now time.Time) (shown, unshown []*topicAccount) {
	l.accounts = accounts
	list := make([]*topicAccount, 0, len(accounts))
	for _, a := range accounts {
		a.update(now)
		list = append(list, a)
	}
	if len(list) > most {
		slices.SortFunc(list, func(a, b *topicAccount) int {
			return cmp.Or(cmp.Compare(b.rank(now), a.rank(now)), slices.Compare(b.added[:], a.added[:]), cmp.Compare(b.bytes, a.bytes),
				strings.Compare(a.name, b.name))
		})
	}
	for i, a := range list {
		a.shown = i < most
		l.all.add(a.added)
		if !a.shown {
			l.other.add(a.added)
		}
	}
	most = min(most, len(list))
	return list[:most], list[most:]
}
