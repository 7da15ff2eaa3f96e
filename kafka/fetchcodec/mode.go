// Package fetchcodec decides in which codec a consumer gets stored records. It is pure.
//
// Compression at rest decodes the batches that producers have compressed. Sent like that they take several times the bytes, and a consumer
// that has fallen behind might never catch up. Compressing them again takes several times the CPU. Choose picks between the two.
// A fetch overrules AsStored where it meets a record beyond max.message.bytes.
package fetchcodec

import "millrace/engine/topicconfig"

// Mode says what becomes of stored appends on their way to a consumer.
type Mode uint8

const (
	// AsStored sends a packed append in its codec, and any other without one.
	AsStored Mode = iota
	// AsProduced also gives a decoded append the codec that its producer used.
	AsProduced
	// Named gives a decoded append the codec that the topic names.
	Named
	// Uncompressed sends no codec.
	Uncompressed
)

// Consumer is what is known of the price of a consumer's bytes.
type Consumer struct {
	HasQuota bool // on the bytes that it fetches
	// HasRacks is whether any broker of the cluster names a rack, and SameRack whether the consumer names that of the one that it asks.
	HasRacks, SameRack bool
	SlowLink           bool // see Link
}

// Choose returns the mode for a consumer of a topic with the given compression.type. A consumer that names no rack counts as being in
// another: most in a cloud name none, and are billed.
func Choose(topic topicconfig.Compression, c Consumer) Mode {
	switch {
	case topic == topicconfig.CompressionUncompressed:
		return Uncompressed
	case topic != topicconfig.CompressionProducer:
		return Named
	case c.HasQuota || (c.HasRacks && !c.SameRack) || c.SlowLink:
		return AsProduced
	}
	return AsStored
}
