package mqtt

import "testing"

func TestRequestOfAnAbandonedLinkIsDropped(t *testing.T) {
	var fence fencing
	f := func(from address, serial uint64, want bool) {
		t.Helper()
		if got := fence.superseded(linkID{from, serial}); got != want {
			t.Errorf("link %d of %v: superseded is %v", serial, from, got)
		}
	}
	sender := address{Node: 1, Epoch: 5}
	f(sender, 1, false)
	f(sender, 3, false)
	f(sender, 1, true)
	f(sender, 3, false)
	f(address{Node: 1, Epoch: 5, Loop: 1}, 1, false)
	f(address{Node: 1, Epoch: 6}, 1, false)
}
