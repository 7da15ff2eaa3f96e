package recordbatch

import (
	"encoding/binary"

	"millrace/engine/model"
)

// PutCutBatch overwrites b with the start of a batch at the given offset whose only record has a value of n bytes. Truncated to n
// bytes, the batch pads a response without delivering anything, even to a client that parses record by record. A streamed Fetch
// response needs that when its records take fewer bytes than it has announced.
//
// putHeader takes the batch length from the bytes that it is given, so the length is then corrected to include the value and the
// record's header count. The checksum stays 0, since the batch is never complete.
func PutCutBatch(b []byte, offset int64, n int) {
	var room [HeaderSize + headSize]byte
	head := binary.AppendVarint(room[:HeaderSize], int64(5+varintLen(int64(n))+n))
	head = append(head, 0, 0, 0, 1) // attributes, timestamp delta, offset delta, null key
	head = binary.AppendVarint(head, int64(n))
	noProducer := model.AppendHeader{LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
	putHeader(head, &noProducer, model.CodecNone, offset, 0, 0, 1)
	binary.BigEndian.PutUint32(head[8:], uint32(len(head)+n+1-logOverhead))
	copy(b, head)
}
