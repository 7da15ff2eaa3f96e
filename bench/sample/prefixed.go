package sample

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// addPrefixed adds records that each have a key and a value, both after a length of four bytes in big-endian order. An empty key is null.
func (c *Corpus) addPrefixed(content []byte) error {
	field := func() (b []byte, whole bool) {
		if len(content) < 4 || int64(binary.BigEndian.Uint32(content)) > int64(len(content)-4) {
			return nil, false
		}
		end := 4 + int(binary.BigEndian.Uint32(content))
		b = content[4:end]
		content = content[end:]
		return b, true
	}

	for len(content) > 0 && !c.full() {
		key, hasKey := field()
		value, hasValue := field()
		switch {
		case hasKey && hasValue:
		case c.cut && len(c.Records) > 0:
			return nil
		default:
			return fmt.Errorf("it ends within record %d: a *.rec file has a big-endian length of 4 bytes before each key and each value",
				len(c.Records)+1)
		}
		if len(key) == 0 {
			key = nil
		}
		c.Add(&kgo.Record{Key: key, Value: value})
	}
	return nil
}
