package sys

import (
	"testing"
	"time"
)

func TestFigures(t *testing.T) {
	f := func(step time.Duration, sessions int64, want map[string]string) {
		t.Helper()
		var m Meter
		for at := step; at <= time.Minute; at += step { // ten messages a second
			s := Sample{Uptime: at, Sessions: sessions}
			s.Totals[PublishReceived] = int64(at / (100 * time.Millisecond))
			m.Observe(s)
			m.Observe(s)
		}
		got := map[string]string{}
		for _, figure := range m.Figures() {
			got[figure.Name] = figure.Value
		}
		for name, value := range want {
			if have, ok := got[prefix+name]; !ok || have != value {
				t.Errorf("%s is %q, want %q", name, have, value)
			}
		}
	}
	for _, step := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
		f(step, 0, map[string]string{"uptime": "60 seconds", "publish/messages/received": "600", "load/publish/received/1min": "379.27",
			"load/publish/received/15min": "38.70", "load/publish/sent/5min": "0.00", "clients/total": "", "clients/disconnected": ""})
	}
	f(time.Minute, 2, map[string]string{"clients/total": "2", "clients/disconnected": "0"})
}
