//go:build race

package perf

import "golang.org/x/sys/unix"

// Read calls unix.Read, which unlike a raw system call reports its memory accesses and ordering to the race detector.
func Read(fd int, p []byte) (int, error) { return unix.Read(fd, p) }

// Write calls unix.Write, for the same reason.
func Write(fd int, p []byte) (int, error) { return unix.Write(fd, p) }
