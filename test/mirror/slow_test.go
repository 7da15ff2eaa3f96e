package mirror

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

const largeBatches = "max.message.bytes=8000000"

// One batch takes 12 seconds, and every timeout is 10.
func TestX35SlowLink(t *testing.T) {
	ownSource(t)
	const batchBytes = 3_000_000
	src, g := sourceBehindGateway(t)
	p := newPair(src, 1)
	early, late, value := p.topic("early", 1, largeBatches), p.topic("late", 1, largeBatches), strings.Repeat("v", batchBytes)
	p.src.create("written", 1, largeBatches)
	p.src.produce(early, 0, value)
	p.start()
	p.caughtUp(early, late)
	g.bytesPerSecond.Store(batchBytes / 12)
	p.src.produce(late, 0, value)

	run := func(input string, args ...string) error {
		cmd := millrace(t, append(args, "--broker", p.src.addrs[0])...)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %.500s", args[0], err, out)
		}
		return nil
	}
	var commands sync.WaitGroup
	var verified, consumed, produced error
	commands.Go(func() { _, verified = p.try(0, "verified: [12] record", "status", "--verify") })
	commands.Go(func() { consumed = run("", "consume", early) })
	commands.Go(func() { produced = run(value, "produce", "written", "--batch-bytes", "4000000", "--codec", "none") })
	commands.Wait()
	must(t, errors.Join(verified, consumed, produced))
	p.caughtUp(late)
}

// After the first batch the source asks for a pause of more than 10 seconds.
func TestX35QuotaOnTheSource(t *testing.T) {
	ownSource(t)
	p, name := single(t, 1, largeBatches)
	p.src.produce(name, 0, strings.Repeat("v", 2_200_000))
	p.src.produce(name, 0, strings.Repeat("v", 200_000))
	altered, err := p.src.admin.AlterClientQuotas(p.src.ctx(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("millrace-mirror")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 100_000}},
	}})
	must(t, err)
	must(t, altered[0].Err)
	p.start()
	p.caughtUp(name)
	if fetched := p.dst.brokers[0].Metric(t, "millrace_mirror_fetched_bytes_total"); fetched > 4_000_000 {
		t.Errorf("%v bytes were fetched, so the first batch came twice", fetched)
	}
}
