package offsetstopic

import (
	"encoding/binary"
	"hash/maphash"
	"maps"
	"slices"

	"millrace/internal/fields"
)

// contents summarizes the log as it would be after compaction: a hash of each key's last value.
type contents struct {
	seed   maphash.Seed
	groups map[string]string // Each group's hashes, as pack returns them.
	bytes  int               // The length of those.

	// unmerged holds the records that note has not merged into groups yet. Merging each at once would cost the size of its group.
	unmerged      map[string]hashes
	unmergedCount int
}

// hashes holds the hashes of one group's values by key.
type hashes map[string]uint64

const (
	tombstone = 0 // In place of a hash.
	// A merge may have to rewrite all groups, so it waits for a record for every so many bytes of those.
	bytesPerUnmerged = 512
	unmergedMin      = 4096
)

func newContents() *contents {
	return &contents{seed: maphash.MakeSeed(), groups: map[string]string{}, unmerged: map[string]hashes{}}
}

func (c *contents) hash(r record) uint64 {
	if r.value == nil {
		return tombstone
	}
	return max(maphash.Bytes(c.seed, r.value), tombstone+1)
}

// note takes the next record of the log. merge must follow the last.
func (c *contents) note(id string, r record) {
	if c.unmerged[id] == nil {
		c.unmerged[id] = hashes{}
	}
	c.unmerged[id][string(r.key)] = c.hash(r)
	c.unmergedCount++
	if c.unmergedCount > max(unmergedMin, c.bytes/bytesPerUnmerged) {
		c.merge()
	}
}

func (c *contents) merge() {
	for id, later := range c.unmerged {
		keys := unpack(c.groups[id])
		maps.Copy(keys, later)
		c.set(id, keys)
	}
	c.unmerged, c.unmergedCount = map[string]hashes{}, 0
}

func (c *contents) set(id string, keys hashes) {
	packed := pack(keys)
	c.bytes += len(packed) - len(c.groups[id])
	c.groups[id] = packed
	if packed == "" {
		delete(c.groups, id)
	}
}

// pack encodes the keys that are not tombstones in order, each as the length of the prefix that it shares with the one before, the
// rest, and its hash. Most offsets then take 11 bytes.
func pack(keys hashes) string {
	var b []byte
	last := ""
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if keys[key] == tombstone {
			continue
		}
		shared := 0
		for shared < min(len(key), len(last)) && key[shared] == last[shared] {
			shared++
		}
		b = binary.BigEndian.AppendUint64(fields.AppendText(binary.AppendUvarint(b, uint64(shared)), key[shared:]), keys[key])
		last = key
	}
	return string(b)
}

func unpack(packed string) hashes {
	keys, key := hashes{}, ""
	for r := fields.New([]byte(packed)); len(r.Rest()) > 0; {
		key = key[:r.Uvarint()] + r.Text()
		keys[key] = r.Uint64()
	}
	return keys
}

// update returns the records to append so that the log holds exactly wanted for a group, and applies them to c. If two wanted
// records have the same key, the later wins. That happens when a topic is recreated before the old one's offsets are deleted.
func (c *contents) update(id string, wanted []record) (changes []record) {
	keys, last := unpack(c.groups[id]), make(map[string]int, len(wanted))
	for i, r := range wanted {
		last[string(r.key)] = i
	}
	var gone []string
	for key := range keys {
		if _, stays := last[key]; !stays {
			gone = append(gone, key)
		}
	}
	slices.Sort(gone) // as in Kafka, a group's tombstone follows those of its offsets
	for _, key := range gone {
		changes = append(changes, record{key: []byte(key)})
	}
	for i, r := range wanted {
		if last[string(r.key)] == i && keys[string(r.key)] != c.hash(r) {
			changes = append(changes, r)
		}
	}
	for _, r := range changes {
		keys[string(r.key)] = c.hash(r)
	}
	if len(changes) > 0 {
		c.set(id, keys)
	}
	return changes
}
