package diagnosis

import "fmt"

// What diagnose and tune both advise of clients.

// CodecWarning accompanies any advice to compress or to keep compression.
const CodecWarning = "Every consumer of the topic then needs the codec, which some clients lack without a further package. " +
	"With compression.type=uncompressed they read on at once."

// javaBufferBytes is the default of buffer.memory.
const javaBufferBytes = 32 << 20

// Batching describes how a producer forms batches. The zero value stands for unknown settings.
type Batching struct {
	LingerMs, BatchBytes int
	Partitions           int // To which it writes.
	BufferBytes          int // The least buffer.memory that it is to have.
}

// Changes returns the settings that turn another batching into this one: those for every client, and those that only Java's needs.
func (b Batching) Changes(from Batching) (common, java []string) {
	if b.LingerMs != from.LingerMs {
		common = append(common, fmt.Sprint("linger.ms=", b.LingerMs))
	}
	if b.BatchBytes != from.BatchBytes {
		common = append(common, fmt.Sprint("batch.size=", b.BatchBytes))
	}
	if b.javaBuffer() > from.javaBuffer() {
		java = append(java, fmt.Sprint("buffer.memory=", b.javaBuffer()))
	}
	return common, java
}

// javaBuffer returns the buffer.memory that Java's producer needs. It allocates whole batches, and blocks unless each partition can
// have one filling and one in flight.
func (b Batching) javaBuffer() int {
	return max(2*b.Partitions*b.BatchBytes, b.BufferBytes, javaBufferBytes)
}
