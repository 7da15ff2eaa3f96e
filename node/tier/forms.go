package tier

import (
	"bytes"

	"millrace/engine/model"
	"millrace/packed"
)

// The log and the store each hold an append either packed or in its canonical form, and neither knows which the other has. An upload
// unpacks, because nothing compresses an object later.

// unpacksNow reports whether an object that is built now unpacks. That takes most of an upload's time, so it gives way to a shutdown, and
// to a filling disk that has evicted all that is uploaded.
func (s *Service) unpacksNow(l logView) bool {
	hurried := l.shard.Store().Shortfall() > 0 && l.state.LogStart >= l.tier.End
	s.locked(func() { hurried = hurried || s.uploads.stopping })
	return !hurried && s.settings().Compress && l.config.CompressAfter >= 0
}

// storedAppend is an append whose header is valid.
type storedAppend struct {
	model.AppendHeader
	bytes []byte
}

// firstAppend returns the append with which b begins, and verifies only its header.
func firstAppend(b []byte, identity uint32) (a storedAppend, err error) {
	if err := a.Parse(b, identity); err != nil {
		return a, err
	}
	if int(a.Length) > len(b) {
		return a, model.ErrShort
	}
	a.bytes = b[:a.Length]
	return a, nil
}

// canonical returns the append's canonical form. One that cannot be unpacked is packed in every copy, and so is returned as it is.
func (a storedAppend) canonical() []byte {
	if !a.Packed() {
		return a.bytes
	}
	var reader packed.Reader
	defer reader.Close()
	canonical, err := reader.Canonical(nil, &a.AppendHeader, a.bytes)
	if err != nil {
		return a.bytes
	}
	return canonical
}

// equal reports whether two appends differ at most in their form.
func (a storedAppend) equal(b storedAppend) bool {
	return bytes.Equal(a.bytes, b.bytes) || (a.sameBatch(b) && bytes.Equal(a.canonical(), b.canonical()))
}

// sameBatch reports whether two appends come from one batch, and have as many of its records left.
func (a storedAppend) sameBatch(b storedAppend) bool {
	return a.BaseOffset == b.BaseOffset && a.LastOffset == b.LastOffset && a.LeaderEpoch == b.LeaderEpoch &&
		a.RecordCount == b.RecordCount && a.MaxTimestamp == b.MaxTimestamp && a.ProducerID == b.ProducerID
}

// sameRecords is like equal, but for the appends of a compacted log. Of those each replica sets the delete horizon by its own clock.
func (a storedAppend) sameRecords(b storedAppend) bool {
	body := func(stored []byte) []byte { return stored[model.HeaderSize:] }
	return a.sameBatch(b) && (bytes.Equal(body(a.bytes), body(b.bytes)) || bytes.Equal(body(a.canonical()), body(b.canonical())))
}
