package config

import (
	"regexp"
	"strings"
)

var (
	trailingComment = regexp.MustCompile(`\s#`)
	quotedValue     = regexp.MustCompile(`^["'“”].*["'“”]$`)
)

// takenLiterally says what a value includes that its author probably did not mean as a part of it, or returns "". Java's properties
// have no quotes, and no comments after a value. A secret may contain anything.
func takenLiterally(d *Definition, value string) string {
	text := strings.TrimSpace(value)
	switch {
	case d.Sensitive || d.Type == Password:
	case trailingComment.MatchString(text):
		return "the # and what follows are part of the value: put a comment on a line of its own"
	case quotedValue.MatchString(text) && d.Name != bootstrapServers: // ParsePeerAddresses drops quotes.
		return "the quotes are part of the value: remove them"
	}
	return ""
}
