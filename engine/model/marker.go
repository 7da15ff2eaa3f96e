package model

import (
	"encoding/binary"
	"fmt"
)

// Marker is the one record of a KindControl append: it ends the transaction of the append's producer.
type Marker struct {
	Commit           bool
	CoordinatorEpoch int32
}

// A marker's key holds a version and a type, and its value a version and the coordinator epoch, as Kafka clients expect.
const (
	markerKeyBytes   = 4
	markerValueBytes = 6
	// MarkerPayloadBytes is the payloadBytes argument of SizeBound for a marker.
	MarkerPayloadBytes = 1 + markerKeyBytes + markerValueBytes
)

// AddMarker writes a marker's record.
func (b *Builder) AddMarker(offset int64, m Marker) {
	var key [markerKeyBytes]byte
	var value [markerValueBytes]byte
	if m.Commit {
		key[3] = 1
	}
	binary.BigEndian.PutUint32(value[2:], uint32(m.CoordinatorEpoch))
	b.Add(&Record{Offset: offset, Key: key[:], Value: value[:]})
}

// ParseMarker reads the marker of a whole control append. Errors: those of ParseRecord, and ErrMalformed.
func ParseMarker(stored []byte) (Marker, error) {
	var r Record
	if _, err := ParseRecord(stored[min(len(stored), HeaderSize+BlockHeaderSize):], &r); err != nil {
		return Marker{}, err
	}

	// The type in the key is 0 for an abort and 1 for a commit.
	if len(r.Key) < markerKeyBytes || len(r.Value) < markerValueBytes || binary.BigEndian.Uint16(r.Key[2:]) > 1 {
		return Marker{}, fmt.Errorf("%w: control record is not a transaction marker", ErrMalformed)
	}
	return Marker{Commit: Commits(r.Key), CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}, nil
}

// Commits reports whether a marker's key is that of a commit.
func Commits(key []byte) bool { return len(key) >= markerKeyBytes && key[3] == 1 }

// Aborted is the range of an aborted transaction: readers of committed records skip the producer's transactional
// appends from First up to the marker at Last.
type Aborted struct {
	ProducerID  int64
	First, Last int64
}

// StartedOfAborted stands for the TransactionStarted of an aborted transaction, which a checkpoint does not store. It matches no
// decision of a coordinator, so the transaction is aborted again if a truncation removes its marker.
const StartedOfAborted = -2
