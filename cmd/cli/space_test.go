package cli

import (
	"strings"
	"testing"
)

// The page's commands run against a broker that compacts at once. Its lag of an hour becomes a second.
func TestDiskSpacePageRunsAsItStands(t *testing.T) {
	blocks := shellBlocks(t, "disk-space.md", 5)
	shows := func(pattern string) string { return "grep -E '" + pattern + "' out\n" }
	proof := strings.Replace(blocks[4], "/var/lib/millrace", "data", 1)
	runScript(t, `millrace serve --listen localhost:9092 --data-dir data --set log.cleaner.backoff.ms=100 --set log.segment.delete.delay.ms=0 &
until grep -q 'broker ready' log; do sleep 0.05; done
echo bootstrap.servers=localhost:9092 > client.properties
export MILLRACE_CLIENT_CONFIG=client.properties
millrace topic create orders
millrace topic create customers --config cleanup.policy=compact
seq 1000 | millrace produce orders --timestamp 1700000000000
echo new | millrace produce orders
printf 'anna=Storgata\nbob=Kirkegata\n' | millrace produce customers -K =
printf 'anna=Nygata%0200d\n' 0 | millrace produce customers -K = --codec zstd
{
`+blocks[0]+blocks[1]+"millrace topic list --sort disk\n} | tee out\n"+
		shows(`all replicas take [0-9.]+ kB of disk$`)+
		shows(`no forecast of its size yet: the history of [0-9]+ s is too short`)+
		shows(`^1 +.*data +[0-9.]+ .B +[0-9.]+ .B +[0-9.]+ kB +0 B +- +[a-z]+`)+
		prints("tail -2 out | cut -d ' ' -f 1", "orders customers")+
		blocks[2]+prints("millrace consume orders", "new")+
		"grep -rq Storgata data\n{\n"+proof+"} > out\n"+shows("Storgata")+shows("Nygata")+strings.Replace(blocks[3], "=1h", "=1s", 1)+
		"while grep -rq Storgata data --exclude-dir journal; do sleep 0.1; done\n"+
		"until {\n"+proof+"} > out && grep -q '\"value\":null' out && ! grep -q gata out; do sleep 0.1; done\n"+shows(`"damages":0`)+
		prints("millrace consume customers -K =", "bob=Kirkegata anna="))
}
