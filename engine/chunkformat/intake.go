package chunkformat

import "encoding/binary"

// patternBytes is the longest literal that an intake recognizes.
const patternBytes = 24

// intake is what cutting values needs of a column, in little memory. It notes where the column's next values are in the chunk, and the
// column takes them together.
type intake struct {
	// pattern has the column's literal, where masks has its bits. It matches nothing if that is empty or too long.
	pattern, masks [patternBytes / 8]uint64
	literalBytes   uint8
	number         uint8 // of the column
	count          uint8
	follower       *intake // of the column that came after this one last time; valueColumn if none has
	noted          [notedMax]span
}

func (in *intake) reset(number uint8, literal []byte, follower *intake) {
	in.number = number
	in.follower = follower
	in.count = 0
	in.pattern, in.masks = [...]uint64{1, 0, 0}, [...]uint64{0, 0, 0}
	if len(literal) == 0 || len(literal) > patternBytes {
		return
	}

	var b [patternBytes]byte
	in.literalBytes = uint8(copy(b[:], literal))
	for i := range in.pattern {
		in.pattern[i], in.masks[i] = word(b[:], 8*i), firstBytes(len(literal)-8*i)
	}
}

// begins reports whether b begins with the literal.
func (in *intake) begins(b *[patternBytes]byte) bool {
	le := binary.LittleEndian
	return le.Uint64(b[:])&in.masks[0] == in.pattern[0] && le.Uint64(b[8:])&in.masks[1] == in.pattern[1] &&
		le.Uint64(b[16:])&in.masks[2] == in.pattern[2]
}

// note adds a range of the chunk to a column.
func (e *Encoder) note(number uint8, from, to int) {
	in := &e.intakes[number]
	if in.count == notedMax {
		e.drain(number)
	}
	in.noted[in.count%notedMax] = span{uint32(from), uint32(to)}
	in.count++
}

// addField is note for a part of the record's value.
func (e *Encoder) addField(number uint8, from, to int) {
	e.note(number, from, to)
	e.shape = append(e.shape, number)
}

// drain hands a column the values that are noted for it.
func (e *Encoder) drain(number uint8) {
	in := &e.intakes[number]
	e.columns[number].addAll(e.chunk, in.noted[:in.count])
	in.count = 0
}
