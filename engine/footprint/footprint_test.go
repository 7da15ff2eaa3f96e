package footprint

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed/packedtest"
)

// Most bytes of these logs are in decoded appends, and most appends are packed.
func TestEstimateOfAMixedLog(t *testing.T) {
	for _, valueBytes := range []int{10_000, 300_000} {
		logs := []Log{{FS: diskio.Plain(), DataDir: t.TempDir()}}
		file := make([]byte, ondisk.SegmentHeaderSize)
		for codec := range model.CodecMax + 1 {
			var b model.Builder
			b.Begin(file, logs[0].ID.Identity(), &model.AppendHeader{Kind: model.KindData, Codec: codec}, int64(codec))
			if err := packedtest.Add(&b, codec, []model.Record{{Offset: int64(codec), Value: make([]byte, valueBytes)}}); err != nil {
				t.Fatal(err)
			}
			file = b.Finish(nil)
		}
		dir := filepath.Join(logs[0].DataDir, logs[0].ID.String())
		if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, ondisk.SegmentName(1)), file, 0o644)); err != nil {
			t.Fatal(err)
		}
		logs[0].LogBytes = int64(len(file))
		Estimate(logs, time.Now().Add(time.Minute))
		if got, want := logs[0].Size, 5*int64(valueBytes); got.Content < want*9/10 || got.Content > want*11/10 {
			t.Errorf("%+v, want %d bytes of content", got, want)
		}
	}
}
