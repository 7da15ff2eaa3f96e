package stored

import (
	"slices"

	"millrace/internal/fields"
)

// EncodeAmendment returns an amendment, which a session with many subscriptions saves instead of its whole state. changed
// lists the filters that were added, updated or removed since the last save. s is the session's state with only those of
// them that it still subscribes to.
func EncodeAmendment(changed []string, s *State) []byte {
	b := appendCount(nil, len(changed))
	for _, filter := range changed {
		b = fields.AppendText(b, filter)
	}
	return append(b, s.Encode()...)
}

// ApplyAmendments applies amendments, oldest first, to an encoded State and returns the encoded result.
func ApplyAmendments(body []byte, amendments [][]byte) []byte {
	s, _ := ParseState(body)
	all, indexes := s.Subscriptions, map[string]int{}
	for i, sub := range all {
		indexes[sub.Filter] = i
	}
	remove := func(filter string) {
		if i, ok := indexes[filter]; ok {
			all[i].Filter = "" // No valid filter is empty.
		}
	}
	for _, amendment := range amendments {
		r := fields.New(amendment)
		for range r.Count(1) {
			remove(r.Text())
		}
		s, _ = ParseState(r.Rest())
		for _, sub := range s.Subscriptions {
			remove(sub.Filter)
			indexes[sub.Filter], all = len(all), append(all, sub)
		}
	}
	s.Subscriptions = slices.DeleteFunc(all, func(sub Subscription) bool { return sub.Filter == "" })
	return s.Encode()
}
