package recordbatch

import (
	"millrace/internal/hotpath"
	"millrace/perf"
)

// paths says which fast paths convert records. The general path gives the same bytes.
type paths struct {
	vector         bool   // Whether the assembly kernels are used.
	fusing         bool   // Whether a block may be verified while it is copied.
	valueRuns      bool   // Whether the fast paths in Go are used.
	fusedRecordMin uint64 // The mean record size in bytes from which fusing applies to a block.
}

// pathsOf returns the paths that t and the CPU allow. nil stands for the defaults.
func pathsOf(t *hotpath.Thresholds) paths {
	if t == nil {
		t = new(hotpath.Defaults())
	}
	return paths{
		vector:         t.VectorKernels && perf.HasRecordKernels(),
		fusing:         t.VectorKernels && perf.HasWideCRC(),
		valueRuns:      t.ValueRuns,
		fusedRecordMin: uint64(t.FusedRecordMin),
	}
}

// SetThresholds replaces the default thresholds.
func (d *Decoder) SetThresholds(t *hotpath.Thresholds) { d.paths = pathsOf(t) }
