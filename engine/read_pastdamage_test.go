package engine

import "testing"

func TestV132OnlyTheNamedOffsetsOfABadSectorAreRefused(t *testing.T) {
	r := newLeader(t, ShardConfig{})
	const records = 200
	for i := range int64(records) {
		r.s.append(r.Shard, batchOf(1, 500, i))
	}
	s := r.list.Load().active()
	r.must(r.s.Close())
	r.open()
	for _, position := range []int64{10_000, 30_000, 66_000} { // The last has an indexed append.
		r.must(r.disk.BreakSector(s.path, position))
	}
	for offset := range int64(records) {
		r.place(offset)
	}
	if len(r.Damage()) < 3 {
		t.Fatalf("damage: %v", r.Damage())
	}

	var sp Span
	var stored Stored
	defer sp.Release()
	defer stored.Release()
	for offset := range int64(records) {
		_, named := r.DamageAt(offset)
		if err := r.Reader().ReadLoaded(&sp, offset, records, 1<<20); (err != nil) != named {
			t.Fatalf("offset %d, named as damaged: %v; a consumer gets %v", offset, named, err)
		}
		if err := r.Reader().ReadStored(&stored, offset, records, 1); err != nil && !named {
			t.Fatalf("offset %d: a follower gets %v", offset, err)
		}
	}
}
