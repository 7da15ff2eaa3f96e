package routine

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// What one run meets depends on timing, so the comparison leaves out what chance decides:
//
//   - Which client has a request under way when something moves. An error is expected of every client if Kafka has sent it to any.
//   - Which request that is. An error of a race is expected of all APIs of that race if Kafka has sent it for one.
//   - What a client's own retries make of a change of leader. A fault in a step that moves leaders is expected if the same
//     producer or consumer has had any in the elections or the rolling restart on Kafka.
//
// All else must match: the API and the code of an error, and the client, the step and the kind of a fault.

// race is a set of errors that any of some APIs gets if it meets an event.
type race struct{ apis, codes []string }

func races() []race {
	return []race{
		{ // A partition moves or is deleted.
			[]string{"Fetch", "ListOffsets", "OffsetForLeaderEpoch"},
			[]string{"NOT_LEADER_OR_FOLLOWER", "FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH", "UNKNOWN_TOPIC_OR_PARTITION"},
		},
		{ // The coordinator moves, or the group rebalances.
			[]string{"JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "OffsetCommit", "OffsetFetch"},
			[]string{"NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "REBALANCE_IN_PROGRESS",
				"ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID"},
		},
	}
}

// allows reports whether Kafka's table makes a finding expected.
func (t table) allows(f finding) bool {
	if f.fault == "" {
		apis := []string{f.api}
		for _, r := range races() {
			if slices.Contains(r.apis, f.api) && slices.Contains(r.codes, f.code) {
				apis = r.apis
			}
		}
		return slices.ContainsFunc(apis, func(api string) bool { return t[finding{api: api, code: f.code}.row()] != nil })
	}

	prefixes := []string{f.row()}
	if slices.ContainsFunc(steps(), func(s step) bool { return s.name == f.step && s.leadersMove }) {
		role, _, _ := strings.Cut(f.fault, " ")
		prefixes = append(prefixes, finding{step: elections, fault: role}.row(), finding{step: rollingRestart, fault: role}.row())
	}
	for row, clients := range t {
		if slices.Contains(clients, f.client) && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(row, p) }) {
			return true
		}
	}
	return false
}

// difference is an error that only millrace sends, by design.
type difference struct {
	api, code  string
	versionMin int16
	words      []string // One row of compatibility.md must have these and the code.
}

func differences() []difference {
	return []difference{
		{"Produce", "NOT_ENOUGH_REPLICAS", 8, []string{"Produce v8", "has forgotten"}},
	}
}

func byDesign(f finding) bool {
	return slices.ContainsFunc(differences(), func(d difference) bool { return f.api == d.api && f.code == d.code && f.version >= d.versionMin })
}

func TestEachDifferenceHasItsReason(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/compatibility.md")
	check(t, err)
	expected := readTable(t)
	for _, d := range differences() {
		words := append(d.words, d.code)
		explains := func(line string) bool {
			return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
		}
		if !slices.ContainsFunc(strings.Split(string(page), "\n"), explains) {
			t.Errorf("no row of compatibility.md has all of %q", words)
		}
		// A run in which Kafka was not healthy could add this row, which would then allow the error for every version.
		if f := (finding{api: d.api, code: d.code}); expected.allows(f) {
			t.Errorf("%s has %q, which is listed as a difference", tableFile, f.row())
		}
	}
}

func TestVerdictForgivesOnlyChance(t *testing.T) {
	expected := tableOf([]finding{
		{client: "a", api: "Heartbeat", code: "NOT_COORDINATOR"},
		{client: "a", api: "Fetch", code: "NOT_LEADER_OR_FOLLOWER"},
		{client: "a", api: "Fetch", code: "OFFSET_OUT_OF_RANGE"},
		{client: "a", step: elections, fault: "producer fails"},
		{client: "a", step: "retention", fault: "producer fails"},
	})
	for f, want := range map[finding]bool{
		{client: "b", api: "Heartbeat", code: "NOT_COORDINATOR"}:               true,
		{client: "b", api: "OffsetCommit", code: "NOT_COORDINATOR"}:            true,
		{client: "a", api: "Heartbeat", code: "UNKNOWN_MEMBER_ID"}:             false,
		{client: "a", api: "Produce", code: "NOT_LEADER_OR_FOLLOWER"}:          false,
		{client: "a", api: "ListOffsets", code: "OFFSET_OUT_OF_RANGE"}:         false,
		{client: "a", api: "Produce", code: "NOT_ENOUGH_REPLICAS", version: 7}: false,
		{client: "a", api: "Produce", code: "NOT_ENOUGH_REPLICAS", version: 8}: true,
		{client: "a", step: rollingRestart, fault: "producer loses"}:           true,
		{client: "a", step: rollingRestart, fault: "consumer crashes"}:         false,
		{client: "b", step: elections, fault: "producer fails"}:                false,
		{client: "a", step: "retention", fault: "producer fails"}:              true,
		{client: "a", step: "retention", fault: "producer loses"}:              false,
		{client: "a", step: "eviction", fault: "producer fails"}:               false,
	} {
		if got := expected.allows(f) || byDesign(f); got != want {
			t.Errorf("%v: allowed is %v, want %v", f, got, want)
		}
	}
}
