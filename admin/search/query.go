// Package search decides which records a search finds, for the admin page and for consume. A search has a text, which may be anywhere
// in a record, and comparisons of fields of its JSON value. The time for a record is linear in its size.
package search

import "bytes"

// Query is a search. It is for one goroutine.
type Query struct {
	ignoreCase bool
	spellings  [][]byte       // Of the text; folded if ignoreCase is set. Empty if there is no text.
	spansJSON  bool           // The text has punctuation of JSON, around which a record may have other white space.
	where      [][]comparison // Alternatives, each of which holds if all its comparisons do.

	// Buffers for the bytes being searched.
	folded, normal []byte
	unescaped      [layersMax][]byte
}

// New returns the query for a text and for comparisons such as .city == "Oslo". Either may be empty. An error is about where.
func New(text, where string, ignoreCase bool) (q *Query, err error) {
	q = &Query{ignoreCase: ignoreCase}
	q.setText([]byte(text))
	q.where, err = parseWhere(where)
	return q, err
}

// trimJSON removes what libraries write around JSON: a byte order mark, white space, and the zero that ends a string of C.
func trimJSON(b []byte) []byte {
	return bytes.TrimRight(bytes.TrimLeft(bytes.TrimPrefix(b, []byte("\ufeff")), jsonSpace), jsonSpace+"\x00")
}
