package diagnosis

// What diagnose and tune both advise of clients.

// CodecWarning accompanies any advice to compress or to keep compression.
const CodecWarning = "Every consumer of the topic then needs the codec, which some clients lack without a further package, " +
	"and undoing the change does not convert the stored records."

// javaBufferBytes is the default of buffer.memory.
const javaBufferBytes = 32 << 20

// JavaBufferBytes returns the buffer.memory that Java's producer needs, or 0 if the default will do. It allocates whole batches, and
// blocks unless each partition can have one filling and one in flight.
func JavaBufferBytes(partitions, batchBytes, atLeast int) int {
	if needed := max(2*partitions*batchBytes, atLeast); needed > javaBufferBytes {
		return needed
	}
	return 0
}
