package chunkformat

import "slices"

// Decoding takes its time by the number of fields, and most fields of a record are constant or follow from their neighbours. So two
// columns that always stand side by side become one, if their values occur in few pairs.

// pairsMax lets the codes of a fused column have one byte.
const pairsMax = 256 - firstIndexCode

// fusion holds the buffers of Encoder.fuse.
type fusion struct {
	pairs []uint8 // by the indexes in both columns: the pair's index plus one, or 0
	fused columnWriter
}

// fuse joins columns of fields, and removes the second of each two from the shapes.
func (e *Encoder) fuse() {
	if e.columnCount == firstFieldColumn {
		return
	}
	shapes := &e.columns[shapeColumn]
	next := soleFollowers(&shapes.table)

	var gone [columnsMax]bool
	for first := firstFieldColumn; first < e.columnCount; first++ {
		for second := next[first]; !gone[first] && second != 0 && e.fusion.join(&e.columns[first], &e.columns[second]); {
			e.columns[second].reset(e.hasher)
			gone[second] = true
			second = next[second]
			next[first] = second
		}
	}

	kept, from := shapes.text[:0], uint32(0)
	for i, end := range shapes.ends {
		kept = append(kept, shapes.text[from]) // the flags
		for _, number := range shapes.text[from+1 : end] {
			if !gone[number] {
				kept = append(kept, number)
			}
		}
		from = end
		shapes.ends[i] = uint32(len(kept))
	}
	shapes.text = kept
}

// soleFollowers returns for each column the column of a field that follows it in every shape, and follows no other. It is 0 if there is
// none.
func soleFollowers(shapes *table) (next [columnsMax]uint8) {
	// These have 0 until a neighbour is seen. The edge of a shape counts as the neighbour several.
	const several = 1
	var after, before [columnsMax]uint8
	note := func(known *uint8, seen uint8) {
		if *known != 0 && *known != seen {
			seen = several
		}
		*known = seen
	}
	for i := range shapes.ends {
		previous := uint8(several)
		for _, number := range shapes.value(i)[1:] {
			note(&after[previous], number)
			note(&before[number], previous)
			previous = number
		}
		note(&after[previous], several)
	}

	for first, second := range after {
		if second >= firstFieldColumn && int(before[second]) == first {
			next[first] = second
		}
	}
	return next
}

// join makes a stand for itself and b, which has as many values, or else returns false.
func (f *fusion) join(a, b *columnWriter) bool {
	if a.isKey {
		return false
	}
	if len(a.ends) == 1 {
		a.literal = append(append(a.literal, a.text...), b.literal...)
		a.literal, b.literal = b.literal, a.literal
		*a, *b = *b, *a
		return true
	}

	// Each pair has the literal of b in its text, which must be small beside what the pair saves.
	most := min(pairsMax, len(a.indexes)/16)
	if b.isKey || max(len(a.ends), len(b.ends)) > most {
		return false
	}
	f.pairs = slices.Grow(f.pairs[:0], len(a.ends)*len(b.ends))[:len(a.ends)*len(b.ends)]
	clear(f.pairs)

	c := &f.fused
	c.reset(a.hasher)
	for n, i := range a.indexes {
		j := b.indexes[n]
		pair := &f.pairs[int(i)*len(b.ends)+int(j)]
		if *pair == 0 {
			if len(c.ends) == most {
				return false
			}
			c.text = append(append(c.text, a.value(int(i))...), b.literal...)
			*pair = uint8(c.push(b.value(int(j))) + 1)
		}
		c.indexes = append(c.indexes, uint32(*pair-1))
	}
	c.literal = append(c.literal, a.literal...)
	*a, *c = *c, *a
	return true
}
