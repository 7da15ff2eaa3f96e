// Package proc reads the CPU time, memory and disk I/O of a local process from /proc. It needs no privileges beyond those of
// the process's own user. I/O figures are omitted if the kernel does not expose them.
package proc
