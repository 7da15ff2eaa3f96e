package perf

// Each assembly kernel runs where the CPU has its own instructions. GODEBUG=cpu.bmi2=off chooses them as on a Skylake or
// Zen 2, and cpu.avx2=off,cpu.pclmulqdq=off leaves only Go code, as on arm64.

// HasRecordKernels reports whether this CPU runs the kernels that convert records: amd64 with AVX2 and MOVBE.
func HasRecordKernels() bool { return recordKernels }

// HasWideCRC reports whether this CPU runs the 256-bit checksum, which can also copy: amd64 with AVX2 and VPCLMULQDQ.
func HasWideCRC() bool { return wideCRC }

// ChecksumPath names the code that checksums records: "vector", "vector128" or "portable".
func ChecksumPath() string {
	switch {
	case wideCRC:
		return "vector"
	case narrowCRC:
		return "vector128"
	}
	return "portable"
}
