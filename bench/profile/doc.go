// Package profile finds out which goroutine of a running millrace broker uses the CPU.
//
// It takes a CPU profile and an execution trace together from the admin endpoint, because the runtime then copies
// each sample into the trace with its goroutine. Samples follow CPU time rather than the clock, so they hold
// where there are more threads than cores. Kernel workers of io_uring are not sampled.
package profile
