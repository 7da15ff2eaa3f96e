// Package offline works on stored state without starting a broker: it reads the cluster state of a data directory, repairs a
// damaged directory, recovers a cluster that has lost its majority, and restores a cluster from its object store.
//
// It is part of the program and no stable API. Programs that embed the broker use the wrappers in cmd/broker.
package offline
