package netio

// layer is a protocol between the kernel's byte stream and the frames, such as TLS. Layers stack: each reads and writes
// through the one below, which socket.top returned before the layer was installed. No method blocks.
type layer interface {
	// read has the contract of socket.read. A layer that still has buffered input afterwards must set socket.readable, because
	// the poller will report no event for it. A layer reads from below only when it has no usable input, so that EOF is seen
	// last.
	read(p []byte) (int, error)
	// write has the contract of socket.write. It counts only bytes that the kernel has accepted, but may already have encoded
	// more of p, so the next call must continue with the same bytes. If it clears socket.writable, it returns 0.
	write(p []byte) (int, error)
	// end sends the layer's closing message if the kernel has room, frees its buffers and ends the layer below.
	end()
}

// kernel is the lowest layer.
type kernel socket

func (k *kernel) read(p []byte) (int, error)  { return (*socket)(k).readKernel(p) }
func (k *kernel) write(p []byte) (int, error) { return (*socket)(k).writeKernel(p) }
func (k *kernel) end()                        {}

// top returns the outermost layer.
func (s *socket) top() layer {
	if s.layer == nil {
		return (*kernel)(s)
	}
	return s.layer
}

// read fills p without blocking. It returns 0 and no error if nothing has arrived or the stream has ended.
func (s *socket) read(p []byte) (int, error) { return s.top().read(p) }

// write sends a prefix of p without blocking. It returns 0 and no error if the kernel has no room.
func (s *socket) write(p []byte) (int, error) { return s.top().write(p) }

func (s *socket) endLayers() {
	s.top().end()
	s.layer = nil
}
