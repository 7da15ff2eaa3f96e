//go:build race

package broker

// raceEnabled reports whether the race detector is built in.
const raceEnabled = true
