package mirror

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/access/acl"
)

// A source leaves the topics that the mirror's user may not describe out of its list, without a sign. But when asked for a name, it
// says whether the user may describe it, whether or not the topic exists. So this file asks for the names that the source's ACLs
// mention, and for one that none does.

// anyName completes a prefix to a name for which nobody has written an ACL.
const anyName = "millrace-mirror-probe"

// checkNothingHidden returns a refusal if the source may hide topics that the mirror is to copy. md lists all visible topics.
func (s *source) checkNothingHidden(ctx context.Context, md *metadata) error {
	rules, err := s.acls(ctx)
	if err != nil {
		return err
	}
	filter, err := newFilter(s.MirrorSource)
	if err != nil {
		return err
	}

	patterns := map[string]string{anyName: "*"} // by the name that stands for them
	for _, r := range rules {
		switch {
		case r.Resource != acl.Topic || r.Name == "*":
		case r.Pattern == acl.Prefixed:
			patterns[r.Name+anyName] = r.Name + "*"
		default:
			patterns[r.Name] = r.Name
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(patterns)), func(name string) bool {
		selected, _ := filter.selects(name)
		return !selected || md.topics[name] != nil
	})
	if len(names) == 0 {
		return nil
	}

	answers, err := s.metadata(ctx, names)
	if err != nil {
		return err
	}
	var hidden []string
	for _, name := range names {
		if t := answers.topics[name]; t != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			hidden = append(hidden, patterns[name])
		}
	}
	if len(hidden) > 0 {
		return refusef("the source does not grant DESCRIBE on these topics, so the mirror would not notice any that exist: %s; "+
			"grant it, or select only others with --topics", someOf(hidden))
	}
	return nil
}
