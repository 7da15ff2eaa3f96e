// Package filter matches MQTT topic names against topic filters (MQTT 5, 4.7). Both must be valid.
package filter

import (
	"bytes"
	"strings"
)

// Match reports whether a filter matches a name.
func Match(filter string, name []byte) bool {
	if name[0] == '$' && filter[0] != '$' {
		return false
	}
	for filter != "#" {
		want, filterRest, filterMore := strings.Cut(filter, "/")
		level, nameRest, nameMore := cut(name)
		switch {
		case want != "+" && want != string(level):
			return false
		case !nameMore:
			return !filterMore || filterRest == "#"
		case !filterMore:
			return false
		}
		filter, name = filterRest, nameRest
	}
	return true
}

func cut(name []byte) (level, rest []byte, more bool) {
	if i := bytes.IndexByte(name, '/'); i >= 0 {
		return name[:i], name[i+1:], true
	}
	return name, nil, false
}

// Prefix returns the levels before the first wildcard. Every matching name begins with them.
func Prefix(filter string) string {
	if i := strings.IndexAny(filter, "+#"); i >= 0 {
		return filter[:max(i-1, 0)]
	}
	return filter
}

// Wild reports whether a filter has a wildcard.
func Wild(filter string) bool { return strings.ContainsAny(filter, "+#") }

// Cost estimates the memory that a filter takes in a Tree, in bytes. Each level of a filter with a wildcard is a node.
func Cost(filter string) int {
	const levelBytes = 16
	if Wild(filter) {
		return len(filter) + levelBytes*strings.Count(filter, "/")
	}
	return len(filter)
}
