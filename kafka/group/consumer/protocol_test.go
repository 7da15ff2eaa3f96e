package consumer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyAStickyHintIsDispensableUserData(t *testing.T) {
	hint := (&kmsg.StickyMemberMetadata{Generation: 3}).AppendTo(nil)
	member := embedded{userData: []byte("sent")}
	f := func(protocol string, userData []byte, want bool) {
		t.Helper()
		if got := needsUserData(protocol, member, userData); got != want {
			t.Errorf("%s with %q: got %v", protocol, userData, got)
		}
	}
	f("custom", nil, false)
	f("custom", hint, true)
	f("custom", member.userData, true)
	f("sticky", hint, false)
	f("cooperative-sticky", member.userData, false)
	f("sticky", hint[:len(hint)-1], true)
	f("sticky", []byte("\x7f\xff\xff\xff"), true)
}
