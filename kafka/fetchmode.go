package kafka

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/fetchcodec"
	"millrace/meta/cluster"
	"millrace/packed"
)

// This file gathers the facts by which package fetchcodec chooses a consumer's codecs.

// zstdFetchVersion is the first version of Fetch that may carry zstd (KIP-110).
const zstdFetchVersion = 10

// consumer describes the sender of a Fetch that names the given rack.
func (c *conn) consumer(rack []byte) fetchcodec.Consumer {
	n := c.loop.server.node
	_, limited := c.quota.Burst(cluster.ConsumerByteRate)
	return fetchcodec.Consumer{
		HasQuota: limited,
		HasRacks: n.Config.Rack != "" || slices.ContainsFunc(n.Image().Brokers(), func(b *cluster.Broker) bool { return b.Rack != "" }),
		SameRack: len(rack) > 0 && string(rack) == n.Config.Rack,
		SlowLink: c.link.Slow(),
	}
}

// chooseCodecs sets the mode of a resolved slot. Messages of old versions are unpacked by their conversion, so no codec is applied first.
func (f *fetchRequest) chooseCodecs(s *fetchSlot) {
	mode := fetchcodec.Choose(s.found.Config.Compression, f.consumer)
	noZstd := f.e.version < zstdFetchVersion
	if f.e.old != nil || (noZstd && packed.Configured(s.found.Config).Codec == model.CodecZstd) {
		mode = fetchcodec.AsStored
	}
	s.codecs.Mode = mode
	s.codecs.NoZstd = noZstd && mode != fetchcodec.Uncompressed
}

// observeLink tells the connection's link of a response that is about to be sent, if the link is all that decides about its codecs.
func (f *fetchRequest) observeLink() {
	content := f.swollenBytes
	if f.consumer.SlowLink {
		content += f.recoding.content
	}
	f.e.conn.observeLink(content)
}

// observeLink is fetchcodec.Link.Observe for a response that may have no such content.
func (c *conn) observeLink(content int) {
	if content > 0 {
		c.link.Observe(time.Duration(c.loop.now()), fetchcodec.Traffic(c.net.Traffic()), content)
	}
}
