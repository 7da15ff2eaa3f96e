// Package lsm opens Pebble so that no disk error ends the process. The engine's index store and the log of meta both use it.
//
// A write that lacks a resource, such as disk space, waits for it (WaitFS). Any other failed write or fsync freezes the store
// (Fence): commits return that error, and the store can be closed and opened again in the same process.
package lsm
