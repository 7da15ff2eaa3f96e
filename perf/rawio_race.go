//go:build race

package perf

import "golang.org/x/sys/unix"

// Read tells the race detector of the bytes and of the order that I/O makes, which a raw call does not.
func Read(fd int, p []byte) (int, error) { return unix.Read(fd, p) }

// Write does likewise.
func Write(fd int, p []byte) (int, error) { return unix.Write(fd, p) }
