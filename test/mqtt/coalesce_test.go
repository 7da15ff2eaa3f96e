package mqtt

import "testing"

func TestTakeoverSeesTheAcknowledgementsOfABusySubscriber(t *testing.T) {
	f := shared(t)
	p, publisher := persistent(v3, "busy"), f.client(v3)
	s := f.connect(p, newSession).Subscribe("busy", 1)
	for range 5 {
		for i := range 20 {
			f.publishRange(publisher, "busy", i, i+1)
			f.expectRange(s, "busy", i, i+1)
		}
		s = f.connect(p, oldSession)
	}
	f.nothingMore(s, "busy")
}
