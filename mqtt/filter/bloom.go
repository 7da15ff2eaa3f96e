package filter

import "slices"

// bloom is a blocked Bloom filter of terms: all bits of a term are in one word, so that a test costs one cache miss.
type bloom struct {
	words []uint64
	terms int // The number of different terms that were added.
}

// termsPerWord is the load at which a filter is full. It then has a few false positives in a thousand.
const termsPerWord = 3

// newBloom returns a filter of the terms that has room for half as many again. It uses the slice as scratch space.
func newBloom(terms []uint32) (f bloom) {
	slices.Sort(terms)
	terms = slices.Compact(terms)
	f.words = make([]uint64, 2+len(terms)*3/2/termsPerWord)
	f.add(terms)
	return f
}

func (f *bloom) locate(term uint32) (word *uint64, mask uint64) {
	h := uint64(term) * 0x9E3779B97F4A7C15
	h = (h ^ h>>32) * 0xD6E8FEB86659FD93
	h ^= h >> 32
	mask = 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63) | 1<<(h>>24&63) | 1<<(h>>30&63)
	return &f.words[(h>>36)*uint64(len(f.words))>>28], mask
}

func (f *bloom) add(terms []uint32) {
	for _, term := range terms {
		if word, mask := f.locate(term); *word&mask != mask {
			*word |= mask
			f.terms++
		}
	}
}

func (f *bloom) full() bool { return f.terms > termsPerWord*len(f.words) }

// mayHave reports whether all of the terms may have been added.
func (f *bloom) mayHave(terms []uint32) bool {
	for _, term := range terms {
		if word, mask := f.locate(term); *word&mask != mask {
			return false
		}
	}
	return true
}
