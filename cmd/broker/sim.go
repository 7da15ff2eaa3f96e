//go:build sim

package broker

import "millrace/engine"

// Stores returns the stores of the data directories, for the simulation to act on.
func (b *Broker) Stores() []*engine.Store { return b.dirs.Stores() }
