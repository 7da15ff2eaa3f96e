package engine

import "time"

// signal wakes the goroutine that waits on a channel of capacity one. It does nothing if a wake-up is already pending.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// stopped reports whether stop is closed.
func stopped(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return true
	default:
		return false
	}
}

// runRounds calls round until it finds no work, after each wake and one last time when stop is closed.
func runRounds(wake, stop <-chan struct{}, round func() bool) {
	for last := false; !last; {
		select {
		case <-wake:
		case <-stop:
			last = true
		}
		for round() {
		}
	}
}

// runTimedRounds calls round after each wake, and again after the delay that round returned, until stop is closed.
func runTimedRounds(wake, stop <-chan struct{}, round func(now time.Time) time.Duration) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-wake:
		case <-timer.C:
		}
		timer.Reset(round(time.Now()))
	}
}

// rest sleeps for d, or until stop is closed.
func rest(stop <-chan struct{}, d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-stop:
	case <-timer.C:
	}
}
