package checker

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/test/brokertest"
)

// The functions of this file draw the settings of franz-go in a varied lab, and return none in any other.

func (w *Workload) drawCodec() []kgo.Opt {
	if w.shape == nil {
		return nil
	}
	if oneIn(7) {
		return []kgo.Opt{kgo.WithCompressor(framedSnappy{})}
	}
	return []kgo.Opt{kgo.ProducerBatchCompression(pick(kgo.NoCompression(), kgo.NoCompression(),
		kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.GzipCompression(), kgo.ZstdCompression()))}
}

// framedSnappy compresses as the Java client does. franz-go's own snappy is a raw block.
type framedSnappy struct{}

// Compress implements kgo.Compressor.
func (framedSnappy) Compress(_ *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	return brokertest.SnappyJava(1, 1, slices.Collect(slices.Chunk(src, 32<<10))...), kgo.CodecSnappy
}

// drawProducer also returns the size of the largest value that fits a batch.
func (w *Workload) drawProducer() (options []kgo.Opt, sizeMax int) {
	if w.shape == nil {
		return nil, 0
	}
	const overhead = 8 << 10 // of the other fields of a record
	sizeMax = pick(1<<10, recordBytesMax, recordBytesMax, recordBytesMax)
	options = append(w.drawCodec(), kgo.ProducerBatchMaxBytes(int32(sizeMax+overhead)),
		kgo.ProducerLinger(pick(0, time.Millisecond, time.Millisecond, 100*time.Millisecond)))
	if sizeMax < recordBytesMax && w.shape.burstOneIn == 0 && oneIn(2) { // A large batch would stop it for minutes.
		options = append(options, kgo.ClientID(LimitedClient), kgo.MaxBufferedRecords(200))
	}
	return append(append(options, w.drawRelease()...), w.drawLogin()...), sizeMax
}

// drawRelease makes some clients as old as Kafka 0.11, which brought the present format of batches.
func (w *Workload) drawRelease() []kgo.Opt {
	if w.shape == nil || !oneIn(3) {
		return nil
	}
	release := pick(kversion.V0_11_0, kversion.V1_1_0, kversion.V2_1_0, kversion.V2_4_0, kversion.V2_8_0, kversion.V3_5_0)
	return []kgo.Opt{kgo.MaxVersions(release())}
}

// User and Password are the login of the workloads' clients, in a lab that has logins.
const User, Password = "application", "its-password"

func (w *Workload) drawLogin() []kgo.Opt {
	if w.shape == nil || w.Lab.Variety.Login == nil || !oneIn(3) {
		return nil
	}
	return w.Lab.Variety.Login(User, Password)
}

// drawFetching may make a reader fall far behind, so no bound on time may depend on it.
func (w *Workload) drawFetching() (options []kgo.Opt) {
	if w.shape == nil {
		return nil
	}
	sometimes := func(option kgo.Opt) {
		if oneIn(3) {
			options = append(options, option)
		}
	}
	if oneIn(4) { // With small limits too, every fetch would wait, and the reader could never catch up.
		options = append(options, kgo.FetchMinBytes(pick[int32](100, 5000, 1<<20)), kgo.FetchMaxPartitionBytes(8<<20))
	} else {
		sometimes(kgo.FetchMaxBytes(pick[int32](2000, 20_000, 200_000)))
		sometimes(kgo.FetchMaxPartitionBytes(pick[int32](1, 1000, 20_000, 8<<20)))
	}
	sometimes(kgo.FetchMaxWait(pick(100*time.Millisecond, 300*time.Millisecond)))
	sometimes(kgo.DisableFetchSessions())
	sometimes(kgo.Rack(w.Lab.Nodes[rand.IntN(len(w.Lab.Nodes))].Settings["broker.rack"]))
	return options
}
