//go:build !amd64

package perf

const recordKernels, narrowCRC, wideCRC = false, false, false

func crcVector(uint32, []byte) uint32         { panic("perf: no vector kernels") }
func crcNarrow(uint32, []byte) uint32         { panic("perf: no vector kernels") }
func copyVector(*Copier, []byte, []byte, int) { panic("perf: no vector kernels") }
func multiplyVector(uint32, uint32) uint32    { panic("perf: no vector kernels") }
