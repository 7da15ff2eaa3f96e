// Package sys is the broker's door to the kernel, for descriptors and for the small files beside its stores. The other doors are
// package net, and diskio for the stores.
//
// With the build tag sim, sim/kernel stands behind all three. The choice is made at compile time, so the hot path has no indirection.
package sys
