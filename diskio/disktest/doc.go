// Package disktest provides a simulated disk that implements diskio.FS, and the test suite that every implementation of that
// interface must pass.
//
// Disk keeps files in memory and tracks what is durable, so that a test can cut the power at any operation and examine what a
// machine might find afterwards. It can also fail operations on demand, fill up, and flip bits, also behind the page cache.
// Disk.PebbleFS exposes the same disk to Pebble.
package disktest
