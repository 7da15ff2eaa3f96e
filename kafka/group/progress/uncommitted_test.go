package progress

import (
	"testing"

	"millrace/engine/model"
)

func TestStoppedGroupLagsWhereItHasNoOffset(t *testing.T) {
	w := newWorld(t, 3, 0)
	w.PartitionsOf = func(model.TopicID) int { return len(w.logs) }
	w.rules.RetentionSeconds = 600
	w.Epoch = 1
	w.fill(1000)
	w.logs[1].committed, w.logs[1].committedAt = 1000, w.now

	w.calm(590)
	r := w.report()
	if r.Lag == nil || *r.Lag != 2000 || r.BehindSeconds != nil || len(r.Partitions) != 3 || !r.Partitions[2].NeverRead() {
		t.Fatalf("the report is %+v", r)
	}
	wantNear(t, "the time until the loss", r.ExpiresInSeconds, 10, 0.1)

	w.PartitionsOf = func(model.TopicID) int { return 1 }
	w.step()
	if r := w.report(); r.Uncommitted != nil || len(w.h.partitions) != 1 {
		t.Errorf("a group with all its offsets has %+v, in a history of %d partitions", r.Uncommitted, len(w.h.partitions))
	}
}

func TestPartitionsThatLackOffsetsGetOnlyTheRoomThatGroupsLeave(t *testing.T) {
	h := NewHistory()
	topicOf := func(model.ShardID) string { return "t" }
	o := Observation{Commits: []Commit{{ID: idOf(0), Offset: 5}}, PartitionsOf: func(model.TopicID) int { return 1000 }}
	for _, o.ID = range []string{"first", "g"} {
		h.Observe(&o, 10*partitionBytes, topicOf)
	}
	h.ObserveWholeTopics(10*partitionBytes, topicOf)
	var answers []Answer
	for _, q := range h.Questions() {
		answers = append(answers, Answer{Known: true, Start: 5, Stable: 5, End: 5, Findings: make([]Finding, len(q.Probes))})
	}
	h.Judge(began, answers)

	if r, ok := h.Report("g", false /* detailed */, func(string) bool { return true }); !ok || r.Lag != nil || len(answers) > 10 {
		t.Errorf("after %d questions the report is %+v", len(answers), r)
	}
}

func TestConsumerWithoutAMembershipCostsOnlyItsOwnPartitions(t *testing.T) {
	w := newWorld(t, 3, 10)
	w.PartitionsOf = func(model.TopicID) int { return len(w.logs) }
	w.selfAssigned = true
	w.join(1, prompt)
	w.members[0].partitions = []int{1}
	w.calm(30)
	if r := w.report(); r.Verdict != Current || r.Uncommitted != nil || len(w.h.partitions) != 1 {
		t.Errorf("in a history of %d partitions the report is %+v", len(w.h.partitions), r)
	}
}
