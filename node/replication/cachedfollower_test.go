package replication

import (
	"bytes"
	"testing"
)

func TestFollowerThatKeepsUpIsServedFromMemory(t *testing.T) {
	p := newPair(t)
	leader, _ := p.start(t, 0), p.start(t, 1)
	must(0, leader.produce(nil, true))
	cache := leader.shard.FollowerCache().Cache()
	misses := cache.Followers.MissBytes.Load()
	for i := range 60 {
		must(0, leader.produce(bytes.Repeat([]byte{byte(i)}, 1<<(i%18)), i%5 == 0))
	}
	p.awaitEqual(t, 61)
	if n := cache.Followers.MissBytes.Load() - misses; n != 0 {
		t.Errorf("%d bytes came from the segment", n)
	}
	must(0, leader.produce(nil, true))
	if held := cache.Bytes.Load(); held > 4096 {
		t.Errorf("%d bytes are held for replicated appends", held)
	}
}
