// Package gate is the I/O scheduler of a data directory. It makes goroutines wait as the pure rules of iosched decide.
//
// # Invariants
//
//   - Every Begin is followed by End or Withdraw, since a request occupies the disk's window until then.
//   - A waiting request looks again after iosched.Patience, so requests that hang hold up nobody for good.
//   - Step asks background jobs to rest only while producers are at work. On an idle disk there is no latency to protect.
//   - The lock is a leaf, and is held neither over I/O nor while a request waits.
package gate
