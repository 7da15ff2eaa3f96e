package replication

import "time"

// throttleStep is the granularity of a throttle: how much is sent at once, and how much unused time is kept.
const throttleStep = 100 * time.Millisecond

// throttle is a token bucket that may go into debt, since an append is sent whole.
type throttle struct {
	rate int64   // bytes per second; 0: unlimited
	debt float64 // bytes
	at   time.Duration
}

func (t *throttle) step() int {
	return int(min(float64(t.rate)*throttleStep.Seconds(), answerBytes)) + 1
}

func (t *throttle) charge(bytes int, now time.Duration) {
	rate := float64(t.rate)
	t.debt = max(t.debt-rate*(now-t.at).Seconds(), -rate*throttleStep.Seconds()) + float64(bytes)
	t.at = now
}

// wait returns how long until the debt is paid.
func (t *throttle) wait(now time.Duration) time.Duration {
	t.charge(0, now)
	return time.Duration(t.debt / float64(t.rate) * float64(time.Second))
}
