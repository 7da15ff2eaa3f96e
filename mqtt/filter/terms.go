package filter

// termLevels is how many leading levels of a name are indexed.
const termLevels = 8

// AppendTerms appends the search terms of a name or filter: a hash for each literal level after the first, and one for the
// number of levels unless the filter ends in #. If a filter matches a name, all of the filter's terms are terms of the name
// too. No term is 0.
func AppendTerms[T string | []byte](dst []uint32, text T) []uint32 {
	level, start := uint32(0), 0
	for end := 0; end <= len(text); end++ {
		if end < len(text) && text[end] != '/' {
			continue
		}
		switch word := text[start:end]; {
		case len(word) == 1 && word[0] == '#':
			return dst
		case level > 0 && level < termLevels && (len(word) != 1 || word[0] != '+'):
			dst = append(dst, hash(level, word))
		}
		level, start = level+1, end+1
	}
	return append(dst, hash(level, "#"))
}

// hash is FNV-1a over a number and a word.
func hash[T string | []byte](n uint32, word T) uint32 {
	const prime = 16777619
	h := (2166136261 ^ n) * prime
	for i := range len(word) {
		h = (h ^ uint32(word[i])) * prime
	}
	return max(h, 1)
}
