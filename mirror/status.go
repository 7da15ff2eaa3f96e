package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"millrace/meta/cluster"
)

// Status is the state of the whole mirror.
type Status struct {
	State          string   `json:"state"` // none, active or ended
	ClusterID      string   `json:"cluster_id"`
	Addresses      []string `json:"addresses"`
	ConfigFile     string   `json:"config_file"`
	Filter         string   `json:"topics_filter"`
	Exclude        string   `json:"exclude"`
	Throttle       int64    `json:"throttle_bytes_per_second"`
	BytesPerSecond float64  `json:"bytes_per_second"`
	Progress
	SecondsLeft *float64 `json:"seconds_left"` // null if the lag is unknown or not shrinking

	Groups         int           `json:"groups"`           // groups on the source that have offsets in mirror topics
	SyncAgeSeconds float64       `json:"sync_age_seconds"` // since topics, configs, offsets, ACLs and quotas were last copied
	Topics         []TopicStatus `json:"topics"`
	Skipped        []TopicNote   `json:"skipped"` // the source's topics that should be mirrored and are not
	Notes          []TopicNote   `json:"notes"`
	Faults         []TopicNote   `json:"faults"`
	Undo           []string      `json:"undo"` // commands that lift the fences on the source
}

// Progress counts offsets. Because of gaps and transaction markers, there may be more offsets than records.
type Progress struct {
	Copied int64 `json:"copied"` // from the log start to the high watermark
	Lag    int64 `json:"lag"`
	// Unknown is the number of partitions whose lag is not known.
	Unknown int `json:"partitions_unknown"`
}

// TopicStatus is a topic that is or was mirrored.
type TopicStatus struct {
	Name       string `json:"name"`
	State      string `json:"state"`
	Reason     string `json:"reason"` // why it is stopped, or "forced" after a forced promotion
	Partitions int    `json:"partitions"`
	Progress
	Fenced bool                  `json:"fenced"` // a promotion fenced it on the source; the fence may have been lifted since
	Missed []cluster.OffsetRange `json:"missed"` // includes acknowledged ranges, as does Strays
	Strays []cluster.OffsetRange `json:"stray_writes"`
	Ends   []int64               `json:"mirrored_ends"` // by partition; null until it is promoted
}

// Status queries the leaders and the controller, and reports on the topics for which visible returns true. It gives up on nodes
// that do not answer within a few seconds.
func (s *Service) Status(ctx context.Context, visible func(topic string) bool) Status {
	ctx, cancel := s.node.RPC.WithTimeout(ctx, 2*surveyTimeout)
	defer cancel()
	out := Status{
		State: "none", Addresses: []string{}, Topics: []TopicStatus{},
		Skipped: []TopicNote{}, Notes: []TopicNote{}, Faults: []TopicNote{},
	}
	out.Undo = undoCommands(s.node.Image().Mirror, visible)
	if s.node.Image().Mirror == nil {
		return out
	}
	leaders, image := s.survey(ctx, reportRequest{}), s.node.Image()
	m := image.Mirror
	out.ClusterID, out.Addresses, out.ConfigFile = m.ClusterID, m.Addresses, m.ConfigFile
	out.Filter, out.Exclude, out.Throttle = m.Topics, m.Exclude, m.BytesPerSecond
	out.State = "ended"
	if m.Active() {
		out.State, out.BytesPerSecond = "active", leaders.bytesPerSecond
	}
	s.addRound(ctx, &out, m, visible)
	topics := topicsWhere(image, func(t *cluster.Topic) bool { return visible(t.Name) })
	out.Faults = append(out.Faults, holdUpFaults(topics, leaders)...)
	out.Notes = slices.Concat(out.Notes, sessionNotes(topics), inheritedNotes(topics, s.node.Settings()))
	for _, t := range topics {
		row, faults := topicStatus(t, leaders)
		_, row.Fenced = m.Fences[t.Name]
		out.Topics = append(out.Topics, row)
		out.Progress = Progress{out.Copied + row.Copied, out.Lag + row.Lag, out.Unknown + row.Unknown}
		out.Notes = append(out.Notes, keptNotes(t, leaders)...)
		for _, text := range faults {
			out.Faults = append(out.Faults, TopicNote{t.Name, text})
		}
	}
	if out.Unknown == 0 && (out.Lag == 0 || leaders.gainPerSecond > 0) {
		out.SecondsLeft = new(float64(out.Lag) / cmp.Or(max(leaders.gainPerSecond, 0), 1))
	}
	return out
}

func (s *Service) addRound(ctx context.Context, out *Status, m *cluster.Mirror, visible func(topic string) bool) {
	round := roundReport{Error: "this cluster has no controller"}
	if at := s.node.ControllerID(); at != cluster.NoLeader {
		var err error
		round, err = roundQuery.Ask(ctx, s.node.RPC, at, struct{}{})
		if err != nil {
			round.Error = err.Error()
		}
	}
	hidden := func(n TopicNote) bool { return n.Topic != "" && !visible(n.Topic) }
	if m.Active() {
		out.Groups, out.SyncAgeSeconds = round.Groups, round.Age.Seconds()
		out.Skipped = append(out.Skipped, slices.DeleteFunc(round.Skipped, hidden)...)
		out.Notes = append(out.Notes, slices.DeleteFunc(round.Notes, hidden)...)
	}
	if round.Error != "" && m.Active() {
		out.Faults = append(out.Faults, TopicNote{Text: "topics, configs, offsets or ACLs do not follow: " + round.Error})
	} else if round.Error != "" { // not a fault, since the source is expected to go away
		out.Notes = append(out.Notes, TopicNote{Text: "the source cannot be watched for stray writes: " + round.Error})
	}
}

// keptNotes returns a note about the partitions of a topic that keep their records although the source is empty.
func keptNotes(t *cluster.Topic, leaders survey) []TopicNote {
	var partitions []string
	for i := range t.Partitions {
		if r, _ := leaders.of(t, i); r.Keeps {
			partitions = append(partitions, strconv.Itoa(i))
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	text := fmt.Sprintf("the source has deleted all records of partitions %s while the mirror was not following, "+
		"so they are kept here until it is written again; if this cluster was restored from before a promotion, promote again",
		someOf(partitions))
	return []TopicNote{{t.Name, text}}
}

// holdUp counts the partitions of a topic that currently cannot be copied, and holds the first of them and its cause.
type holdUp struct {
	topic        *cluster.Topic
	count, first int
	cause        string
}

func holdUpOf(t *cluster.Topic, leaders survey) holdUp {
	h := holdUp{topic: t}
	for i := 0; i < len(t.Partitions) && t.Mirroring() && t.Mirror.State != cluster.MirrorStopped; i++ {
		r, answered := leaders.of(t, i)
		if !answered {
			r.Problem = "it has no leader that answers"
		}
		if cause := cmp.Or(r.Halt, r.Problem); cause != "" {
			h.count++
			if h.count == 1 {
				h.first, h.cause = i, cause
			}
		}
	}
	return h
}

// holdUpFaults returns one fault for all topics with the same cause, since a source that is down holds up every topic.
func holdUpFaults(topics []*cluster.Topic, leaders survey) (faults []TopicNote) {
	byCause := map[string][]holdUp{}
	for _, t := range topics {
		if h := holdUpOf(t, leaders); h.count > 0 {
			byCause[h.cause] = append(byCause[h.cause], h)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		names, count, h := []string{}, 0, byCause[cause][0]
		for _, h := range byCause[cause] {
			names, count = append(names, h.topic.Name), count+h.count
		}
		if len(names) > 1 {
			text := fmt.Sprintf("%d partitions are held up, of topics %s; %s", count, someOf(names), cause)
			faults = append(faults, TopicNote{Text: text})
		} else {
			text := fmt.Sprintf("%d of %d partitions are held up; partition %d: %s", count, len(h.topic.Partitions), h.first, cause)
			faults = append(faults, TopicNote{h.topic.Name, text})
		}
	}
	return faults
}

func topicStatus(t *cluster.Topic, leaders survey) (row TopicStatus, faults []string) {
	m := t.Mirror
	row = TopicStatus{Name: t.Name, State: m.State.String(), Reason: m.Reason, Partitions: len(t.Partitions), Ends: m.Ends,
		Missed: append([]cluster.OffsetRange{}, m.Missed...), Strays: append([]cluster.OffsetRange{}, m.Strays...)}
	for i := 0; i < len(t.Partitions) && t.Mirroring(); i++ {
		r, answered := leaders.of(t, i)
		row.Copied += r.HighWatermark - r.LogStart
		if m.State == cluster.MirrorStopped {
			continue
		}
		row.Lag += r.lag()
		if !answered || r.SourceEnd < 0 || r.Problem != "" {
			row.Unknown++
		}
	}
	if m.State == cluster.MirrorStopped {
		faults = append(faults, fmt.Sprintf("stopped: %s; its records are kept: "+
			"promote it with --force, or delete it to have it copied again", m.Reason))
	}
	for _, text := range lossFaults(m) {
		faults = append(faults, fmt.Sprintf("%s; `millrace mirror acknowledge %s` ends this fault", text, t.Name))
	}
	return row, faults
}

// Metrics holds one node's mirror metrics. Collecting them is cheap and involves no other node.
type Metrics struct {
	Topics         map[cluster.MirrorState]int // cluster-wide, as are Missed and Strays
	Missed, Strays int64                       // offsets that are not acknowledged

	FetchedBytes int64
	Lag          map[string]int64 // by topic, for the following partitions that this node leads
	HeldUp       int              // how many of those partitions have a problem
	Behind       time.Duration    // the longest time since one of them was level with the source
	SyncAge      time.Duration    // time since the controller's last error-free round; 0 on other nodes
}

// Metrics returns this node's metrics.
func (s *Service) Metrics() Metrics {
	m := Metrics{Topics: map[cluster.MirrorState]int{}, FetchedBytes: s.copier.meter.bytes.Load(), Lag: map[string]int64{}}
	image := s.node.Image()
	for _, t := range topicsWhere(image, func(*cluster.Topic) bool { return true }) {
		m.Topics[t.Mirror.State]++
		if t.Mirroring() {
			m.Missed += offsetsIn(t.Mirror.Unacknowledged(t.Mirror.Missed))
		} else if watched(t) {
			m.Strays += offsetsIn(t.Mirror.Unacknowledged(t.Mirror.Strays))
		}
	}
	if !image.Mirror.Active() {
		return m
	}
	report, _ := s.copier.answerReport(s.ctx, reportRequest{}) // neither this nor answerRound can fail
	round, _ := s.controller.answerRound(s.ctx, struct{}{})
	m.SyncAge = round.Age
	for _, p := range report.Partitions {
		t := image.TopicByID(p.ID.Topic)
		if t == nil || !t.Following() {
			continue
		}
		m.Lag[t.Name] += p.lag()
		if p.Problem != "" {
			m.HeldUp++
		}
		m.Behind = max(m.Behind, cmp.Or(p.CurrentAge, time.Since(t.Mirror.Current)))
	}
	return m
}
