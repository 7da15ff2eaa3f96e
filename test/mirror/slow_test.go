package mirror

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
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
