package engine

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
