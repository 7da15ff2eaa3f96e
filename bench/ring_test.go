package bench

import "testing"

func TestRingShare(t *testing.T) {
	before, after := written{all: 1e6, ring: 1e6}, written{}
	for _, line := range []string{
		"# TYPE millrace_engine_written_bytes_total counter",
		`millrace_engine_written_bytes_total{dir="/a b",path="plain"} 1e+06`,
		`millrace_engine_written_bytes_total{dir="/a b",path="ring"} 2.5e+06`,
		`millrace_engine_written_bytes_total{dir="/c",path="ring"} 1500000`,
		`other_total{path="ring"} 7`,
	} {
		after.add(line)
	}
	if share := after.ringShare(before); share == nil || *share != 0.75 {
		t.Errorf("%v of %+v", share, after)
	}
	if share := before.ringShare(before); share != nil {
		t.Errorf("%v of nothing", *share)
	}
}
