package mirror

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// backUp copies the data directory of a single broker. The returned function restores the copy, and leaves the broker stopped.
func (s *side) backUp() (restore func()) {
	s.t.Helper()
	dir := s.brokers[0].DataDir
	s.brokers[0].Stop(s.t)
	must(s.t, exec.Command("cp", "-a", dir, dir+".backup").Run())
	s.revive()
	return func() {
		s.t.Helper()
		s.kill(0)
		must(s.t, os.RemoveAll(dir), os.Rename(dir+".backup", dir))
	}
}

func TestX37OlderCopyOfAMirror(t *testing.T) {
	parallel(t)
	p, empty := single(t, 1)
	filled := p.topic("u", 1)
	p.src.produce(filled, 0, "a", "b")
	p.start()
	p.caughtUp(empty, filled)
	restore := p.dst.backUp()
	for _, name := range []string{empty, filled} {
		p.src.produce(name, 0, numbered("v", 10)...)
		p.caughtUp(name)
	}
	restore()
	must(t, p.src.deleteRecords(empty, 6), p.src.deleteRecords(filled, 6))
	p.dst.revive()
	p.same(empty, filled)
	p.want(1, "FAULT: topic "+empty+": missed.*offsets 0 to 5 .*FAULT: topic "+filled+": missed.*offsets 2 to 5 ", "status", "--check")
	must(t, equal(strings.Contains(p.dst.brokers[0].LogTail(1<<20), "they are deleted here too"), true))
}

func TestX37CopyFromBeforeThePromotion(t *testing.T) {
	parallel(t)
	p, name := single(t, 1)
	resumed := p.topic("u", 1)
	p.src.produce(name, 0, "a", "b")
	p.src.produce(resumed, 0, "a", "b")
	p.start()
	p.caughtUp(name, resumed)
	restore := p.dst.backUp()
	p.eventually(0, "promoted", "promote", name, "--fence")
	restore()
	must(t, p.src.deleteRecords(name, 2), p.src.deleteRecords(resumed, 2)) // as its retention does once the producers have moved
	p.dst.revive()
	p.eventually(0, "would promote", "promote", "--all", "--dry-run")
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[a b]"))
	p.eventually(0, "note: topic "+name+": the source is fenced .* by no promotion that this cluster knows of"+
		".*note: topic "+name+": the source has deleted all records of partitions 0", "status")

	p.src.produce(resumed, 0, "c")
	p.same(resumed)
	p.want(0, "the mirror has ended", "promote", "--all")
	p.dst.produce(name, 0, "own")
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[a b own]"))
}

func TestX38SourceGoesBackWithoutABrokenConnection(t *testing.T) {
	ownSource(t)
	src, g := sourceBehindGateway(t)
	p := newPair(src, 1)
	name := p.topic("t", 1)
	restore := p.src.backUp()
	p.src.produce(name, 0, "a", "b")
	p.start()
	p.caughtUp(name)
	g.closed.Lock()
	restore()
	p.src.revive()
	p.src.produce(name, 0, "x", "y")
	p.src.produce(name, 0, "z")
	g.closed.Unlock()
	await(t, "the mirror goes on or stops", func() error {
		return equal(p.states()[0] == "stopped" || p.dst.ends(name)[0] > 2, true)
	})
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[a b]"))
}

func TestX38OffsetsOfASourceThatWentBackAreNotCopied(t *testing.T) {
	ownSource(t)
	p, name := single(t, 1)
	restore := p.src.backUp()
	p.src.produce(name, 0, numbered("old", 5)...)
	p.src.commit("g", name, 0, 1)
	p.start()
	await(t, "the offset", func() error { return equal(p.dst.committed("g", name, 0), "1 m1") })
	p.dst.kill(0)
	restore()
	p.src.revive()
	p.src.produce(name, 0, numbered("new", 3)...)
	p.src.commit("g", name, 0, 3)
	p.dst.revive()
	p.awaitStates("stopped")
	must(t, equal(p.dst.committed("g", name, 0), "1 m1"))
}
