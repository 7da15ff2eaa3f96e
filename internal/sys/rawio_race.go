//go:build race && !sim

package sys

import "golang.org/x/sys/unix"

// RawRead calls unix.Read, which unlike a raw system call reports its memory accesses and ordering to the race detector.
func RawRead(fd int, p []byte) (int, error) { return unix.Read(fd, p) }

// RawWrite calls unix.Write, for the same reason.
func RawWrite(fd int, p []byte) (int, error) { return unix.Write(fd, p) }
