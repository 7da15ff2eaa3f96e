package config

import "testing"

func TestNodeWithoutMQTTListenersHasBudgetsToCoordinateWithin(t *testing.T) {
	const limit = 256 << 20
	m := parseWithLimit(t, limit).MQTT
	if sum := 2*m.RetainedBytesMax + m.SessionsBytesMax + m.MailboxesBytesMax; sum > limit/3 {
		t.Errorf("the budgets of MQTT have %d of %d bytes", sum, limit)
	}
}
