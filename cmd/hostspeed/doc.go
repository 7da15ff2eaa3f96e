// Package hostspeed measures the parts of a host that limit a broker's speed: writes and fsyncs with both disk backends, memory
// copies, checksums and loopback round trips. A run takes a few seconds and removes the files that it wrote.
package hostspeed
