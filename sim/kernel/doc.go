// Package kernel is the operating system of the simulation: hosts, processes, descriptors, epoll and TCP on virtual time.
//
// It links only with the runtime of sim/overlay, under which one goroutine at a time runs until it blocks. The kernel never blocks
// in the middle of a change, so it needs no lock. Programs reach it through internal/sys, and through package net.
package kernel
