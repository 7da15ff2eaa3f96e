package perf

import "golang.org/x/sys/cpu"

// Package cpu does not report MOVBE, and reports VPCLMULQDQ only together with AVX-512. Every CPU with VPCLMULQDQ has
// BMI2, whose test gives GODEBUG a switch for that kernel alone.
var (
	recordKernels = cpu.X86.HasAVX2 && cpuidECX(1)&(1<<22) != 0
	narrowCRC     = cpu.X86.HasAVX && cpu.X86.HasSSE42 && cpu.X86.HasPCLMULQDQ
	wideCRC       = narrowCRC && cpu.X86.HasAVX2 && cpu.X86.HasBMI2 && cpuidECX(7)&(1<<10) != 0
)

func cpuidECX(leaf uint32) uint32
