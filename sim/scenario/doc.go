// Package scenario holds what happens in the simulation: fault_*_test.go the faults, workload_*_test.go the clients, case_*_test.go
// the scripted tests, and simulation_test.go the course of a seed. They need the build of `go run ./sim`.
package scenario
