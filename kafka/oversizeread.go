package kafka

import (
	"cmp"
	"errors"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/packed"
	"millrace/perf"
)

var errPayloadChanged = errors.New("it was removed, rewritten or damaged meanwhile")

// payloadReader reads the payloads of an outline from the log, in order and piece by piece. Each piece takes a call of lease and one
// of take, both on a worker. No lease is held between pieces.
type payloadReader struct {
	*outline
	server *Server
	index  int    // of the current payload
	done   int    // how many of its bytes are read
	sum    uint32 // the CRC-32C of those bytes

	// costly is whether a piece of any size may cost as much as the whole payload, which has to be decompressed or downloaded.
	// Otherwise the payload lies at position in a span that has this header and spanBytes.
	costly    bool
	header    model.AppendHeader
	spanBytes int
	position  int

	span     engine.Span
	narrowed bool // Whether the span is exactly the piece.
	piece    []byte
}

// left returns the unread bytes of the current payload.
func (r *payloadReader) left() int { return r.payloads[r.index].size - r.done }

// lease loads the stored bytes from which take fills piece. class is that of the calling worker.
func (r *payloadReader) lease(piece []byte, class work.Class) error {
	r.piece = piece
	r.narrowed = false
	if r.done > 0 && !r.costly { // The first piece has located the payload in the span.
		r.narrowed = r.leasePiece()
	}
	if r.narrowed {
		return nil
	}

	read := func() error { return r.log.ReadUnlessStalled(&r.span, r.offset, r.offset+1, 1, true) }
	// A piece that has to wait for the object store, or for room to be decoded in, lends its worker meanwhile.
	err := tier.ErrLoading
	if !r.log.Shard.Reader().LacksRoom(r.offset) {
		err = read()
	}
	if errors.Is(err, tier.ErrLoading) {
		r.server.node.Work.Aside(class, func() { err = r.log.Await(r.server.ctx, read) })
	}
	return err
}

// leasePiece loads nothing but the piece, and reports whether it could. A page cache that is too small for the records of all
// consumers would otherwise have to load each record once for every piece.
func (r *payloadReader) leasePiece() bool {
	shard := r.log.Shard
	if shard.Store().ReadsStalled() {
		return false
	}
	if err := shard.Reader().ReadBlocking(&r.span, r.offset, r.offset+1, 1); err != nil {
		return false
	}
	if r.span.Header != r.header || r.span.Len() != r.spanBytes {
		return false
	}

	from := r.position + r.done
	r.span.Narrow(from, from+len(r.piece))
	return r.span.Load() == nil
}

// unpacks reports whether take has to decompress the leased bytes.
func (r *payloadReader) unpacks() bool {
	return r.span.Header.Packed() && r.payloads[r.index].kind != packedBody
}

// take fills the piece and ends the lease. The last piece of a payload fails unless all its pieces together are the bytes that were
// left out, so a peer never gets a complete response with other bytes.
func (r *payloadReader) take() error {
	defer r.span.Release()
	if err := engine.Guard(r); err != nil {
		return err
	}

	r.sum = perf.UpdateCRC32C(r.sum, r.piece)
	r.done += len(r.piece)
	r.piece = nil
	if r.left() > 0 {
		return nil
	}

	if r.sum != r.payloads[r.index].sum { //rule: a streamed record is verified before its end; off: false
		return errPayloadChanged
	}
	r.index++
	r.done = 0
	r.sum = 0
	return nil
}

// RunGuarded implements engine.Guarded.
func (r *payloadReader) RunGuarded() error {
	if r.narrowed {
		copy(r.piece, r.span.Bytes())
		return nil
	}

	records := packed.Reader{Pool: r.server.o.Pool}
	defer records.Close()
	whole, err := r.find(&records)
	if len(whole) != r.payloads[r.index].size {
		return cmp.Or(err, errPayloadChanged)
	}
	copy(r.piece, whole[r.done:])

	r.costly = r.unpacks() || r.span.Borrowed()
	if !r.costly {
		r.header = r.span.Header
		r.spanBytes = r.span.Len()
		r.position = positionIn(r.span.Bytes(), whole)
	}
	return nil
}

// find verifies the span and returns the current payload, or nil if the span lacks it.
func (r *payloadReader) find(records *packed.Reader) ([]byte, error) {
	span := &r.span
	kind := r.payloads[r.index].kind
	if kind == packedBody {
		if !span.Header.Packed() {
			return nil, nil
		}
		return span.Header.Body(span.Bytes())
	}

	records.Reset(packed.Source{
		Bytes:    span.Bytes(),
		AtBlock:  span.AtBlock,
		Header:   span.Header,
		Identity: r.log.Shard.Identity(),
		From:     r.offset,
		UpTo:     r.offset + 1,
	})
	if !records.Next() {
		return nil, records.Err()
	}
	return recordPayloads(&records.Record)[kind], nil
}

// fillHoles reads the payloads of o into the holes of its reply. It runs on a worker of the class work.Busy.
func (s *Server) fillHoles(reply *perf.Buffer, o *outline) error {
	r := &payloadReader{outline: o, server: s}
	for i := range reply.Splices {
		hole := &reply.Splices[i]
		hole.Buffer = s.o.Pool.Reserve(hole.Len())
		hole.Buffer.B = hole.Buffer.B[:hole.Len()]
		if err := r.lease(hole.Buffer.B, work.Busy); err != nil {
			return err
		}
		if err := r.take(); err != nil {
			return err
		}
	}
	return nil
}
