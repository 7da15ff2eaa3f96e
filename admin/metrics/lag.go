package metrics

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/admin/census"
	"millrace/internal/escape"
	"millrace/kafka"
	"millrace/kafka/coordinator"
	"millrace/kafka/group"
)

// queuesTimeout is how long a scrape waits for the leaders of share-partitions.
const queuesTimeout = time.Second

// labelBytesMax limits a group's label, which each of its lag series repeats. A group id can be 32 KiB long.
const labelBytesMax = 1024

// groupLabel escapes a group id. A long one is truncated and ends in its hash, which keeps it distinct.
func groupLabel(id string) string {
	label := escape.Label(id)
	if len(label) <= labelBytesMax {
		return label
	}
	return fmt.Sprintf("%s...%x", strings.ToValidUTF8(label[:labelBytesMax], ""), sha256.Sum256([]byte(id)))
}

// lagScrape exports the lag series of one scrape.
type lagScrape struct {
	lag, start, unavailable *prometheus.Desc

	server *kafka.Server
	lags   coordinator.Lags
	out    chan<- prometheus.Metric

	offsets, queues int // The series so far.
	queuesLeft      int
}

// groupLags returns a function that exports the series for each group and partition. Groups with members come first, those
// with the most lag before the others, and then the groups that have committed most recently. Those of the latter that lag get up to
// a quarter of the series before any group without lag.
func groupLags(c *collector, server *kafka.Server) func(out chan<- prometheus.Metric) {
	labels := []string{"group", "topic", "partition"}
	blank := lagScrape{
		server: server,
		lag:    c.describe("group_lag", "Records after a group's committed offset; for a share group, unfinished records.", labels...),
		start:  c.describe("share_start_offset", "Offset below which a share group has finished every record.", labels...),
		unavailable: c.describe("share_unavailable",
			"1 for a share-partition whose leader does not answer or cannot load its state.", labels...),
	}
	unshown := c.describe("group_lag_unshown",
		"Committed offsets and share-partitions whose lag is not exported, since there are too many or it is not known.")
	unshownLive := c.describe("group_lag_unshown_live", "The part of group_lag_unshown that belongs to groups with members.")
	uncommitted := c.describe("group_uncommitted_partitions", "Assigned partitions that have no committed offset, and so no lag.", "group")
	return func(out chan<- prometheus.Metric) {
		exportUncommitted(uncommitted, server.Groups().Uncommitted(), out)
		s, store := blank, server.Groups().GroupStore()
		s.out, s.lags = out, server.Groups().Lags()
		live, lagOf, liveOffsets := store.LiveIDs(), map[string]int64{}, 0
		for _, id := range live {
			sum := s.lags.Sum(id, nil)
			lagOf[id], liveOffsets = sum.Lag, liveOffsets+sum.Offsets+sum.Unknown
		}
		slices.SortFunc(live, func(a, b string) int { return cmp.Or(cmp.Compare(lagOf[b], lagOf[a]), strings.Compare(a, b)) })
		calm := sort.Search(len(live), func(i int) bool { return lagOf[live[i]] == 0 })
		lagging, rest := s.lagging(slices.DeleteFunc(slices.Clone(server.Groups().RecentGroups()), func(id string) bool {
			_, isLive := lagOf[id]
			return isLive
		}))
		s.export(live[:calm])
		offsetsBefore, leftBefore := s.offsets, s.queuesLeft
		s.export(lagging)
		others, othersLeft := s.offsets-offsetsBefore, s.queuesLeft-leftBefore
		s.export(live[calm:])
		out <- prometheus.MustNewConstMetric(unshownLive, prometheus.GaugeValue,
			float64(max(liveOffsets-s.offsets+others, 0)+s.queuesLeft-othersLeft))
		s.export(rest)
		_, offsets := store.Sizes()
		out <- prometheus.MustNewConstMetric(unshown, prometheus.GaugeValue, float64(max(offsets-s.offsets, 0)+s.queuesLeft))
	}
}

func exportUncommitted(d *prometheus.Desc, byGroup map[string][]group.Assigned, out chan<- prometheus.Metric) {
	for _, id := range slices.Sorted(maps.Keys(byGroup))[:min(len(byGroup), census.LagsMax)] {
		partitions := 0
		for _, a := range byGroup[id] {
			partitions += len(a.Partitions)
		}
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(partitions), groupLabel(id))
	}
}

// lagging splits groups into the first that have lag, for up to a quarter of the series, and the rest. It looks at a bounded number
// of offsets.
func (s *lagScrape) lagging(ids []string) (lagging, rest []string) {
	room, work := census.LagsMax/4, 25*census.LagsMax
	for i, id := range ids {
		if room <= 0 || work <= 0 {
			return lagging, append(rest, ids[i:]...)
		}
		sum := s.lags.Sum(id, nil)
		if work -= sum.Offsets + sum.Unknown; sum.Lag > 0 && sum.Offsets <= room {
			lagging, room = append(lagging, id), room-sum.Offsets
		} else {
			rest = append(rest, id)
		}
	}
	return lagging, rest
}

func (s *lagScrape) room() int { return census.LagsMax - s.offsets - s.queues }

// export sends the series of some groups, as far as there is room.
func (s *lagScrape) export(ids []string) {
	id, label := "", ""
	send := func(d *prometheus.Desc, value int64, group, topic string, partition int32) {
		if group != id {
			id, label = group, groupLabel(group)
		}
		s.out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), label, topic, strconv.Itoa(int(partition)))
	}
	for i := 0; i < len(ids) && s.room() > 0; i++ {
		lags := s.lags.Of(ids[i])
		for _, l := range lags[:min(len(lags), s.room())] {
			send(s.lag, l.Records, l.Group, l.Topic, l.Partition)
			s.offsets++
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), queuesTimeout)
	defer cancel()
	queues, left := s.server.Queues(ctx, ids, s.room())
	s.queues, s.queuesLeft = s.queues+len(queues), s.queuesLeft+left
	for _, q := range queues {
		if census.Measured(&q) {
			send(s.lag, q.Lag, q.Group, q.Topic, q.Partition)
			send(s.start, q.Start, q.Group, q.Topic, q.Partition)
			send(s.unavailable, 0, q.Group, q.Topic, q.Partition)
		} else if q.Unknown {
			send(s.unavailable, 1, q.Group, q.Topic, q.Partition)
		}
	}
}
