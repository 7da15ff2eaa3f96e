package producecmd

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
)

func TestProduceNamesDuplicatesAfterAGap(t *testing.T) {
	p := &production{skipped: 10, progress: &base.Progress{}, complaint: &complaint{}, beyond: new(atomic.Pointer[error])}
	for index, err := range map[uint64]error{0: nil, 1: kerr.InvalidTimestamp, 2: nil, 3: kerr.InvalidTimestamp} {
		p.finishRecord(index, &kgo.Record{}, err)
	}
	if err := p.outcome(nil); !strings.HasSuffix(err.Error(), "--skip 11, which writes 1 acknowledged record a second time") {
		t.Error(err)
	}
}

func TestProduceWarnsOfDuplicatesAfterATimeout(t *testing.T) {
	p := &production{progress: &base.Progress{}, complaint: &complaint{}, beyond: new(atomic.Pointer[error])}
	p.finishRecord(0, &kgo.Record{}, kerr.RequestTimedOut)
	if err := p.outcome(nil); !strings.Contains(err.Error(), "may have stored") {
		t.Error(err)
	}
}
