package forecast

import (
	"cmp"
	"fmt"
	"slices"
)

// Sizes describes the records of some replicas.
type Sizes struct {
	DiskBytes    int64 `json:"disk_bytes"`
	ArrivedBytes int64 `json:"log_bytes"`               // What they took before compression at rest.
	PendingBytes int64 `json:"pending_bytes,omitempty"` // Plain bytes that will be compressed.
	WaitingBytes int64 `json:"waiting_bytes,omitempty"` // The part of those that is due.

	// PreallocatedBytes is reserved for the next records. It is no part of DiskBytes, and retention does not count it.
	PreallocatedBytes int64 `json:"preallocated_bytes"`
}

// Add adds the sizes of further replicas.
func (s *Sizes) Add(o Sizes) {
	s.DiskBytes += o.DiskBytes
	s.ArrivedBytes += o.ArrivedBytes
	s.PendingBytes += o.PendingBytes
	s.WaitingBytes += o.WaitingBytes
	s.PreallocatedBytes += o.PreallocatedBytes
}

// UsedBytes returns what the segments take as du counts it.
func (s Sizes) UsedBytes() int64 { return s.DiskBytes + s.PreallocatedBytes }

// Ratio returns how many times smaller the records are for compression at rest.
func (s Sizes) Ratio() float64 {
	if s.DiskBytes <= 0 {
		return 1
	}
	return float64(s.ArrivedBytes) / float64(s.DiskBytes)
}

// Trend says where a size is going.
type Trend string

// The trends.
const (
	Unknown Trend = "unknown" // The history is too short.
	Levels  Trend = "levels"  // It levels off.
	Grows   Trend = "grows"   // A topic never levels off, or a disk will be full.
	Full    Trend = "full"    // A disk refuses records.
)

// Topic describes a topic's replicas on one node, or in the cluster.
type Topic struct {
	Sizes
	Replicas   int   `json:"replicas"` // That the figures cover.
	StoreBytes int64 `json:"store_bytes"`

	Trend          Trend   `json:"trend"`
	LevelBytes     int64   `json:"level_bytes,omitempty"` // With Levels: the peak of UsedBytes.
	HistorySeconds float64 `json:"history_seconds"`       // The shortest among the replicas.

	// These are in disk bytes a day, and are 0 without CoversDay and Measured, respectively.
	Growth int64 `json:"growth_bytes_per_day"` // The change of DiskBytes over the last day, or over the history.
	Intake int64 `json:"intake_bytes_per_day"` // What new records take once compressed.
}

// Measured reports whether the history is long enough for rates.
func (t *Topic) Measured() bool { return t.HistorySeconds >= historyMin }

// CoversDay reports whether the history is long enough to show Growth and Intake as figures for a day.
func (t *Topic) CoversDay() bool { return t.HistorySeconds >= dailyHistoryMin }

func (t *Topic) add(o Topic) {
	if t.Replicas == 0 {
		*t = o
		return
	}

	t.Add(o.Sizes)
	t.Replicas += o.Replicas
	t.StoreBytes += o.StoreBytes
	t.LevelBytes += o.LevelBytes
	t.HistorySeconds = min(t.HistorySeconds, o.HistorySeconds)
	t.Growth += o.Growth
	t.Intake += o.Intake
	if t.Trend == Levels || o.Trend == Grows {
		t.Trend = o.Trend
	}
	t.dropUnsupported()
}

func (t *Topic) dropUnsupported() {
	if t.Trend != Levels {
		t.LevelBytes = 0
	}
	if !t.Measured() {
		t.Intake = 0
	}
	if !t.CoversDay() {
		t.Growth = 0
	}
}

// Disk describes a file system with data directories.
type Disk struct {
	Node       int32  `json:"node_id"`
	Directory  string `json:"directory"`
	TotalBytes int64  `json:"total_bytes"`
	FreeBytes  int64  `json:"free_bytes"` // What records may still take.
	Cordoned   bool   `json:"cordoned,omitempty"`
	Sizes

	CompressionLagSeconds float64 `json:"compression_lag_seconds,omitempty"`
	CompressionBehind     bool    `json:"compression_behind,omitempty"` // More becomes due than is compressed.

	Trend          Trend   `json:"trend"`
	FullInSeconds  float64 `json:"full_in_seconds,omitempty"` // With Grows.
	LevelFraction  float64 `json:"level_share,omitempty"`     // With Levels: the most of the disk that will be used.
	HistorySeconds float64 `json:"history_seconds"`

	// These are set while the disk is Filling.
	Fillers []Filler `json:"fillers,omitempty"` // The worst first.
	// MayCompress says that none of some filler's records has been compressed yet, so the disk may last longer.
	MayCompress bool `json:"may_compress,omitempty"`
	// FitSeconds is the longest retention of the fillers that leaves a tenth of the disk free, or 0 if none does.
	FitSeconds float64 `json:"fitting_retention_seconds,omitempty"`
	// FitBytes is set if none does, but this retention.bytes would.
	FitBytes int64 `json:"fitting_retention_bytes,omitempty"`
}

// Filling reports whether the disk is full, or will be within WarningSeconds.
func (d *Disk) Filling() bool {
	return d.Trend == Full || (d.Trend == Grows && d.FullInSeconds < WarningSeconds)
}

// Filler is a topic that fills a disk.
type Filler struct {
	Topic string `json:"topic"`
	// Bytes is what it adds until the disk is full or, once that is so, what it takes.
	Bytes int64 `json:"bytes"`

	// Shorten is set if the fitting retention is lower than the topic's.
	Shorten bool `json:"shorten,omitempty"`
	// SegmentSeconds is the segment.ms that must go with FitSeconds, or 0 if the topic's will do.
	SegmentSeconds float64 `json:"segment_seconds,omitempty"`
}

// Report is what one node knows.
type Report struct {
	Disks    []Disk           `json:"disks"`
	Holdings []Holding        `json:"holdings,omitempty"`
	Topics   map[string]Topic `json:"topics,omitempty"`
}

// Report returns the sizes and the forecast. The disks may be newer than the last sample, and have the segments of all replicas.
func (t *Tracker) Report(node int32, disks []DiskState) *Report {
	r := &Report{Disks: []Disk{}, Topics: map[string]Topic{}}
	for i := range disks {
		d := planDisk(&disks[i], cmp.Or(t.disks[disks[i].Directory], &diskTrack{}), r.Topics)
		d.Node = node
		r.Disks = append(r.Disks, d)
	}
	r.Holdings = holdings(disks)
	return r
}

// Cluster is the sum of the nodes' reports.
type Cluster struct {
	Disks  []Disk           `json:"disks"` // By node.
	Losses []Loss           `json:"node_losses,omitempty"`
	Topics map[string]Topic `json:"topics,omitempty"`
}

// Combine sums reports by node id. It changes none of them.
func Combine(reports map[int32]*Report) *Cluster {
	c := &Cluster{Disks: []Disk{}, Topics: map[string]Topic{}, Losses: losses(reports)}
	for _, r := range reports {
		c.Disks = append(c.Disks, r.Disks...)
		for name, t := range r.Topics {
			sum := c.Topics[name]
			sum.add(t)
			c.Topics[name] = sum
		}
	}
	slices.SortStableFunc(c.Disks, func(a, b Disk) int { return cmp.Compare(a.Node, b.Node) })
	return c
}

// HiddenTopic stands for a topic that the reader may not describe.
const HiddenTopic = "(others)"

// Redacted returns a copy of the disks that names only the topics that the reader sees.
func Redacted(disks []Disk, sees func(topic string) bool) []Disk {
	disks = slices.Clone(disks)
	for i := range disks {
		d := &disks[i]
		d.Fillers = slices.Clone(d.Fillers)
		for j := range d.Fillers {
			if !sees(d.Fillers[j].Topic) {
				d.Fillers[j].Topic = HiddenTopic
			}
		}
	}
	return disks
}

// TopicOrders names the orders of CompareTopics.
var TopicOrders = []string{"disk", "store", "ratio", "growth", "level"}

// CompareTopics puts the larger figure first. A topic that never levels off has the highest level.
func CompareTopics(order string, a, b *Topic) int {
	switch order {
	case "disk":
		return cmp.Compare(b.UsedBytes(), a.UsedBytes())
	case "store":
		return cmp.Compare(b.StoreBytes, a.StoreBytes)
	case "ratio":
		return cmp.Compare(b.Ratio(), a.Ratio())
	case "growth":
		return cmp.Compare(b.Growth, a.Growth)
	case "level":
		ranks := []Trend{Unknown, Levels, Grows}
		return cmp.Or(slices.Index(ranks, b.Trend)-slices.Index(ranks, a.Trend), cmp.Compare(b.LevelBytes, a.LevelBytes))
	}
	panic(fmt.Sprintf("forecast: there is no order %q", order))
}
