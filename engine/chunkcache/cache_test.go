package chunkcache

import (
	"testing"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
)

// testLog is a log of one offset a chunk, all of one size.
type testLog struct{ chunkBytes int64 }

func (*testLog) ID() model.ShardID { return model.ShardID{} }
func (*testLog) Wake()             {}

type testSource struct{ Source }

func (testSource) Locate(log Shard, offset int64) (*File, error) {
	return &File{Chunks: []chunkformat.Chunk{{Base: offset, End: offset + 1, Bytes: log.(*testLog).chunkBytes}}}, nil
}
func (testSource) Read(Shard, string, int64, int64) ([]byte, error) { return nil, nil }
func (testSource) Decode(_ string, dst, _ []byte, c chunkformat.Chunk, _ uint32) ([]byte, error) {
	return dst[:c.Bytes], nil
}
func (testSource) Go(load func()) { load() }
func (testSource) Remote() bool   { return false }

func TestLargeChunkLacksRoomBesideAnUnfinishedOne(t *testing.T) {
	c := New(t.Context(), testSource{}, 10<<20)
	a, b := Key{Shard: &testLog{8 << 20}}, Key{Shard: &testLog{8 << 20}}
	read := func(key Key) *Chunk {
		chunk, err := c.Load(key, 0, 1, Exceed)
		if err != nil {
			t.Fatal(err)
		}
		chunk.Release()
		return chunk
	}

	read(a)
	unfinished := read(b)
	if !c.LacksRoom(a, 0) {
		t.Fatal("a chunk of 8 MiB fits beside another in 10 MiB")
	}
	unfinished.Finish()
	if c.LacksRoom(a, 0) {
		t.Fatal("a finished chunk makes no room")
	}
}

func TestLoneReplayKeepsTheLastChunkOfEachLog(t *testing.T) {
	const logs, chunks = 16, 5
	c := New(t.Context(), testSource{}, 256<<20)
	var keys [logs]Key
	for i := range keys {
		keys[i].Shard = &testLog{chunkformat.ChunkBytes}
	}

	for offset := range int64(chunks) {
		for _, key := range keys {
			chunk, err := c.Load(key, offset, 0 /* end: nothing is prefetched */, Wait)
			if err != nil {
				t.Fatal(err)
			}
			chunk.Finish()
			chunk.Release()
		}
	}
	if bytes, _ := c.Usage(); bytes != logs*chunkformat.ChunkBytes {
		t.Fatalf("the cache has %d bytes", bytes)
	}
}
