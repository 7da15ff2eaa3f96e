package cli

import "testing"

func TestOffsetsTopicStaysInternal(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	f, produce := commandChecker(t, "--timeout 1m -b "+b.Listeners), "produce __consumer_offsets --file "+inputFile(t, "v\n")
	f(1, produce, "read-only")
	f(0, "topic list --json", "[]")
	f(0, "topic delete __consumer_offsets", "deleted")
	f(0, "topic create __consumer_offsets", "created")
	f(1, produce, "read-only")
	f(0, "topic list --json", "[]")
}
