package diagnosis

import (
	"cmp"
	"slices"
)

// key says what a finding is about, beside its nodes. A rule sets the fields that tell its findings apart.
type key struct {
	client       identity
	group, topic string
	api, code    string // The code is an error's name.
	quota        string
}

func (k key) compare(other key) int {
	return cmp.Or(k.client.compare(other.client), cmp.Compare(k.group, other.group), cmp.Compare(k.topic, other.topic),
		cmp.Compare(k.api, other.api), cmp.Compare(k.code, other.code), cmp.Compare(k.quota, other.quota))
}

// sortFindings puts the worst findings of one rule first. Their wording has no part in that.
func sortFindings(found []Finding) {
	slices.SortStableFunc(found, func(x, y Finding) int {
		return cmp.Or(cmp.Compare(y.priority, x.priority), cmp.Compare(y.severity, x.severity),
			slices.Compare(x.Nodes, y.Nodes), x.key.compare(y.key))
	})
}

// explained is what the findings so far account for, and later rules therefore leave out.
type explained struct {
	conditions map[int]bool      // By index in Sample.Health.
	producers  map[identity]bool // Their tiny batches have a cause.
}
