package config

import (
	"strings"
	"testing"
)

func TestOnceInactiveSettingsNeverStopAStart(t *testing.T) {
	for _, d := range BrokerDefinitions() {
		if onceInactive(d.Name) == "" || (d.Type != Int && d.Type != Long) {
			continue
		}
		for _, value := range []string{"-5", "0", "1", "2000000000"} {
			if _, err := ParseBroker(Settings{d.Name: {Value: value}}); err != nil {
				t.Errorf("%s=%s: %v", d.Name, value, err)
			}
		}
		if _, err := ParseBroker(Settings{d.Name: {Value: "many"}}); err == nil {
			t.Errorf("%s=many is accepted", d.Name)
		}
	}
}

func TestWaivedSettingIsNamedAndOthersCount(t *testing.T) {
	b := mustBroker(t, map[string]string{"group.share.record.lock.duration.ms": "2000", "group.share.max.size": "7"})
	const notice = "ignored: group.share.record.lock.duration.ms: must be from group.share.min."
	if len(b.Notices) != 1 || !strings.Contains(b.Notices[0].Text, notice) || b.ShareMembersMax != 7 {
		t.Errorf("notices %v, and %d members", b.Notices, b.ShareMembersMax)
	}
}
