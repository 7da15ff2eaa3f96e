package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka"
)

// queueDetails holds the details of a share-partition that only millrace reports.
type queueDetails struct {
	Locked      int64  `json:"locked"`
	Retrying    int64  `json:"awaiting_retry"`
	DeadLetters int64  `json:"dead_letters_waiting"`
	Deliveries  int16  `json:"deliveries"` // Delivery count of the oldest unfinished record.
	Problem     string `json:"problem,omitempty"`
}

func viewShareGroup(ctx context.Context, adm *remote.Session, name string) (groupView, error) {
	described, err := adm.DescribeShareGroups(ctx, name)
	g, ok := described[name]
	if !ok {
		return groupView{}, undescribed(ctx, adm, kmsg.ShareGroupDescribe, err)
	}
	v := groupView{Group: escape.ID(name), Type: typeShare, State: g.GroupState, Assignor: g.Assignor, Epoch: &g.GroupEpoch,
		Coordinator: g.Coordinator.NodeID, Members: []groupMember{}}
	for _, m := range g.Members {
		v.Members = append(v.Members, groupMember{ID: escape.ID(m.MemberID), ClientID: escape.ID(m.ClientID), Host: m.ClientHost,
			Epoch: &m.MemberEpoch, Assigned: partitionsOf(m.Assignment)})
	}
	return v, g.Err
}

// describeQueues returns the partitions of a share group in order. Current is the start offset; the end is left to the caller.
func describeQueues(ctx context.Context, s *remote.Session, name string) ([]groupLagRow, error) {
	asked := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name}
	asked.UnknownTags.Set(kafka.QueueStatusTag, nil)
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{asked}}
	resp, err := req.RequestWith(ctx, s.Raw)
	if err != nil {
		return nil, err
	}
	rows := []groupLagRow{}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				rows = append(rows, queueRow(t.Topic, &p))
			}
		}
	}
	slices.SortFunc(rows, func(a, b groupLagRow) int { return comparePartitions(a.topicPartition, b.topicPartition) })
	return rows, nil
}

func queueRow(topic string, p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) groupLagRow {
	row := groupLagRow{topicPartition: topicPartition{topic, p.Partition}}
	row.fault = kerr.ErrorForCode(p.ErrorCode)
	if row.fault != nil {
		row.Queue = &queueDetails{Problem: cmp.Or(base.Deref(p.ErrorMessage), base.Brief(row.fault))}
		return row
	}
	start, lag := p.StartOffset, p.Lag
	if s, ok := kafka.QueueStatus(p); ok {
		start, lag = s.Start, s.Lag
		row.MemberID, row.Queue = escape.ID(s.Holder), &queueDetails{s.Locked, s.Retrying, s.DeadLetters, s.Deliveries, s.Problem}
	}
	if start >= 0 {
		row.Current = &start
	}
	if lag >= 0 {
		row.Lag = &lag
	}
	return row
}

func describeShareGroup(ctx context.Context, adm *remote.Session, name string, view groupView) (groupDescription, error) {
	rows, err := describeQueues(ctx, adm, name)
	if err != nil {
		return groupDescription{}, explainGroup(name, err)
	}
	set := kadm.TopicsSet{}
	for _, r := range rows {
		set.Add(r.Topic, r.Partition)
	}
	ends, err := knownOffsets(ctx, adm, offsetQuery{at: logEnd}, set)
	for i := range rows {
		r := &rows[i]
		if end, ok := ends[r.topicPartition]; ok && end.Err == nil {
			r.End = &end.Offset
		}
		if j := slices.IndexFunc(view.Members, func(m groupMember) bool { return m.ID == r.MemberID }); j >= 0 {
			r.ClientID, r.Host = view.Members[j].ClientID, view.Members[j].Host
		}
	}
	return groupDescription{groupView: view, Partitions: rows}, explainGroup(name, err)
}

// writeQueues writes the table of share groups' partitions. Its last columns describe the record at START.
func writeQueues(w *tabwriter.Writer, groups []groupDescription) {
	fmt.Fprintln(w, "GROUP\tTOPIC\tPARTITION\tSTART\tEND\tLAG\tLOCKED\tRETRYING\tDEAD-LETTERS\tDELIVERIES\tHOLDER\tCLIENT\tHOST\t"+
		"VERDICT\tBEHIND\tEXPIRES")
	for _, g := range groups {
		for _, r := range g.Partitions {
			var locked, retrying, letters, deliveries *int64
			if q := r.Queue; q != nil && r.fault == nil {
				locked, retrying, letters = &q.Locked, &q.Retrying, &q.DeadLetters
				if q.Deliveries > 0 {
					deliveries = new(int64(q.Deliveries))
				}
			}
			escape.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
				g.Group, r.Topic, r.Partition, number(r.Current), number(r.End), number(r.Lag),
				number(locked), number(retrying), number(letters), number(deliveries), base.Dash(r.MemberID), base.Dash(r.ClientID),
				base.Dash(r.Host), verdictCell(&r.Status), r.Behind(), expiryCell(&r.Status))
		}
	}
}

// printQueueNotes prints the problems that need an operator and, where the oldest unfinished record was delivered repeatedly,
// the command that shows it.
func printQueueNotes(a *base.App, groups []groupDescription) {
	for _, g := range groups {
		for _, r := range g.Partitions {
			switch q := r.Queue; {
			case q == nil:
			case q.Problem != "":
				escape.Fprintf(a.Err, "millrace: group %s, %s:%d: %s\n", g.Group, r.Topic, r.Partition, q.Problem)
			case q.Deliveries > 1 && r.Current != nil:
				escape.Fprintf(a.Err, "millrace: the oldest unfinished record of group %s in %s:%d was delivered %d times: "+
					"millrace consume %s --partition %d --from %d --count 1\n",
					g.Group, r.Topic, r.Partition, q.Deliveries, r.Topic, r.Partition, *r.Current)
			}
		}
	}
}

// startOffsets returns a share group's start offsets in the form of committed offsets. An unknown one does not prevent a reset.
func startOffsets(ctx context.Context, s *remote.Session, name string) (kadm.OffsetResponses, error) {
	rows, err := describeQueues(ctx, s, name)
	starts := kadm.OffsetResponses{}
	for _, r := range rows {
		offset := kadm.Offset{Topic: r.Topic, Partition: r.Partition, At: *cmp.Or(r.Current, new(int64(-1)))}
		starts.Add(kadm.OffsetResponse{Offset: offset, Err: r.fault})
	}
	return starts, err
}

func setStartOffsets(ctx context.Context, s *remote.Session, name string, offsets kadm.Offsets) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: name} // kadm drops the broker's message
	for topic, partitions := range offsets {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for partition, o := range partitions {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: partition, StartOffset: o.At})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, s.Raw)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return withPolicy(kerr.ErrorForCode(code), base.Deref(resp.ErrorMessage))
}

// withPolicy replaces POLICY_VIOLATION with the broker's message, which alone gives the reason, such as pending dead letters.
func withPolicy(err error, message string) error {
	if errors.Is(err, kerr.PolicyViolation) && message != "" {
		return &remote.HintedError{Text: "nothing was changed: " + message, Err: err}
	}
	return err
}

// deleteShareOffsets deletes a share group's state for whole topics.
func deleteShareOffsets(ctx context.Context, adm *remote.Session, name string, wanted map[string][]int32) ([]groupResult, error) {
	topics := slices.Sorted(maps.Keys(wanted))
	if i := slices.IndexFunc(topics, func(topic string) bool { return wanted[topic] != nil }); i >= 0 {
		return nil, base.Usagef("a share group forgets whole topics: give --topic %s without partitions", topics[i])
	}
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: name} // kadm drops the broker's message
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, adm.Raw)
	if err == nil {
		err = withPolicy(kerr.ErrorForCode(resp.ErrorCode), base.Deref(resp.ErrorMessage))
	}
	if err != nil {
		return nil, explainGroup(name, err)
	}
	deleted := map[string]error{}
	for _, t := range resp.Topics {
		deleted[t.Topic] = kerr.ErrorForCode(t.ErrorCode)
	}
	var results []groupResult
	for _, topic := range topics {
		r := groupResult{Group: escape.ID(name), Topic: topic, Result: "deleted"}
		if err := deleted[topic]; errors.Is(err, kerr.UnknownTopicOrPartition) {
			r.Result, r.Error = "failed", fmt.Sprintf("group %s has no offsets in topic %s", escape.Label(name), topic)
		} else if err != nil {
			r.Result, r.Error = "failed", explainGroup(name, fmt.Errorf("%s: %w", topic, err)).Error()
		}
		results = append(results, r)
	}
	return results, nil
}
