package bench

// A JIT compiler lowers a broker's cost in steps, and a noisy host can hide one. So one pass without a gain does not end the warm-up.
const (
	warmGain       = 0.05
	warmPassesIdle = 2
	warmPassesMax  = 12
)

// UntilWarm repeats a pass of load until its cost has stopped falling: twice in a row, it was not 5 % below the lowest so far.
// It gives up after twelve passes.
func UntilWarm(pass func() (cost float64, err error)) error {
	lowest, err := pass()
	for passes, idle := 1, 0; err == nil && idle < warmPassesIdle && passes < warmPassesMax; passes++ {
		var cost float64
		cost, err = pass()
		idle++
		if cost < (1-warmGain)*lowest {
			idle = 0
		}
		lowest = min(lowest, cost)
	}
	return err
}
