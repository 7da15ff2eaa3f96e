package clientconfig

import (
	"regexp"
	"strings"
	"unicode"
)

var (
	trailingComment = regexp.MustCompile(`\s#.*`)
	spacedColon     = regexp.MustCompile(`\s*:\s*`)
	aroundAddress   = regexp.MustCompile(`^[\w.-]+://|/$`)
)

// Addresses splits lists of brokers, as flags and bootstrap.servers have them. Like Java's clients, it drops a listener's name such as
// SASL_SSL://, which does not select the protocol. It does not validate the addresses.
func Addresses(lists ...string) (addresses []string) {
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;"'`, r) }
	for _, list := range lists {
		list = spacedColon.ReplaceAllString(trailingComment.ReplaceAllString(list, ""), ":")
		for address := range strings.FieldsFuncSeq(list, separates) {
			addresses = append(addresses, aroundAddress.ReplaceAllString(address, ""))
		}
	}
	return addresses
}
