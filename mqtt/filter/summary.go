package filter

import "slices"

// Summary is a sorted set of the keys (see AppendKeys) of some names. Like a Bloom filter, it can prove that a filter matches
// none of them, but not that it matches one.
type Summary []uint32

// AppendKeys appends a hash for each literal level of a name or filter, and one for each pair of adjacent literal levels. If a
// filter matches a name, all of the filter's keys are keys of the name too.
func AppendKeys[T string | []byte](dst []uint32, text T) []uint32 {
	level, start, previous := uint32(0), 0, uint32(0)
	for end := 0; end <= len(text) && level < termLevels; end++ {
		if end < len(text) && text[end] != '/' {
			continue
		}
		key := uint32(0)
		if word := text[start:end]; len(word) != 1 || word[0] != '+' && word[0] != '#' {
			key = hash(level, word)
			dst = append(dst, key)
			if previous != 0 {
				dst = append(dst, previous*31+key)
			}
		}
		level, start, previous = level+1, end+1, key
	}
	return dst
}

// With returns a Summary that also contains the given keys. It uses the keys slice as scratch space.
func (s Summary) With(keys []uint32) Summary {
	var recent [4096]uint32 // Most keys repeat, and dropping them here costs far less than sorting them.
	keys = slices.DeleteFunc(keys, func(key uint32) bool {
		slot := &recent[key%uint32(len(recent))]
		repeated := *slot == key && key != 0
		*slot = key
		return repeated
	})
	slices.Sort(keys)
	keys = slices.DeleteFunc(slices.Compact(keys), s.has)
	if len(keys) == 0 {
		return s
	}
	merged := make(Summary, 0, len(s)+len(keys))
	for _, key := range keys {
		i, _ := slices.BinarySearch(s, key)
		merged, s = append(append(merged, s[:i]...), key), s[i:]
	}
	return append(merged, s...)
}

// MayMatch reports whether a filter with the given keys may match one of the names.
func (s Summary) MayMatch(keys []uint32) bool {
	return !slices.ContainsFunc(keys, func(key uint32) bool { return !s.has(key) })
}

func (s Summary) has(key uint32) bool {
	_, found := slices.BinarySearch(s, key)
	return found
}
