// Package perf holds low-level helpers that every layer may use: pooled byte buffers, striped counters, checksums with their
// vector kernels, a steady clock, and facts about the host. It knows nothing of a broker, and of this module imports only
// internal/sys.
//
// Everything that expires by the wall clock uses a SteadyClock, which accepts a clock jump only after ten minutes.
package perf
