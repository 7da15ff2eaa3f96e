package engine

// Narrow reduces the span to its bytes [from, to), so that Load reads no others. They need not be whole blocks.
func (sp *Span) Narrow(from, to int) {
	if sp.Borrowed() {
		sp.borrowed = sp.borrowed[from:to]
	}
	sp.start, sp.end = sp.start+int64(from), sp.start+int64(to)
}
