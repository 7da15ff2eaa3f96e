package strimzi

import (
	"bytes"
	"errors"

	"go.yaml.in/yaml/v3"
)

// These bound the time and memory that a file can cost. The parser takes about 200 bytes for each value.
const (
	smallFileBytes = 1 << 20
	// A file of resources has a separator in about twelve bytes, and one of numbers in two.
	separatorsFree, bytesPerSeparatorMin = 1 << 20, 6
	aliasedMax                           = 1 << 19 // values that aliases add, in all files together
	faultsMax                            = 10_000
)

var (
	errDense   = errors.New("this has too many values to be read as resources: move the data elsewhere, or split the file")
	errAliases = errors.New("the aliases (*name) up to this file stand for too many values, or for themselves: write the values out")
)

// isLargeData reports whether a file is large and cannot declare or patch a resource, so that it need not be parsed.
func isLargeData(text []byte) bool {
	if len(text) <= smallFileBytes {
		return false
	}
	lower := bytes.ToLower(text)
	for _, word := range []string{"kafkatopic", "kafkauser", "strimzi", "kustomiz"} {
		if bytes.Contains(lower, []byte(word)) {
			return false
		}
	}
	return true
}

// withoutLargeData empties the documents of a file that isLargeData, and keeps the numbers of its lines.
func withoutLargeData(text []byte) (rest []byte, emptied int) {
	separator := []byte("\n---")
	documents := bytes.Split(text, separator)
	for i, document := range documents {
		if isLargeData(document) && (i == 0 || document[0] <= ' ') {
			documents[i], emptied = bytes.Repeat([]byte("\n"), bytes.Count(document, []byte("\n"))), emptied+1
		}
	}
	return bytes.Join(documents, separator), emptied
}

func tooDense(text []byte) bool {
	separators := bytes.Count(text, []byte("- ")) + bytes.Count(text, []byte("? ")) + bytes.Count(text, []byte("\n-"))
	for _, c := range []byte(",:[{") {
		separators += bytes.Count(text, []byte{c})
	}
	return separators > max(separatorsFree, len(text)/bytesPerSeparatorMin)
}

// expansion counts the values that aliases add, without expanding them.
type expansion struct {
	sizes map[*yaml.Node]int // of the nodes with an anchor that have ended
	added int
}

// measure returns the size of a node with its aliases expanded. Nodes must be measured in the order of the file.
func (e *expansion) measure(n *yaml.Node) (size int) {
	if n.Kind == yaml.AliasNode {
		size, ended := e.sizes[n.Alias]
		if !ended || size > aliasedMax {
			size = aliasedMax + 1
		}
		e.added += size
		return size
	}
	const bytesPerValue = 200
	size = 1 + len(n.Value)/bytesPerValue
	for _, child := range n.Content {
		size += e.measure(child)
	}
	if n.Anchor != "" {
		e.sizes[n] = size
	}
	return size
}
