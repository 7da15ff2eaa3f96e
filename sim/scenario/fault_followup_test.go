//go:build sim

package scenario

import (
	"slices"

	bt "millrace/test/brokertest"
)

// followUp is a second event that meets the brokers while they deal with a fault. Faults that are drawn independently seldom come so
// close. Its name begins with "then". happen gets the node of the fault, and may control only what that fault needs.
type followUp struct {
	name   string
	happen func(*bt.Node)
}

// followed returns a fault that goes on with one of the follow-ups or with none, as soon as it has begun. If the pattern of the run
// names some of them, one of those always happens.
func (s *simulation) followed(f fault, followUps ...followUp) fault {
	choices := append([]followUp{{}}, followUps...)
	pattern := s.faultPattern()
	named := slices.DeleteFunc(slices.Clone(choices), func(u followUp) bool { return !pattern.MatchString(u.name) })
	if len(named) > 0 {
		choices = named
	}

	return fault{f.name, f.needs, func(n *bt.Node) func() {
		end := f.begin(n)
		if u := bt.Pick(choices...); u.happen != nil {
			s.announce(u.name, n)
			u.happen(n)
		}
		return end
	}}
}
