package offsetstopic

import (
	"hash/maphash"
	"slices"
)

// contents summarizes the log as it would be after compaction: a hash of each key's last value.
type contents struct {
	seed   maphash.Seed
	groups map[string]map[string]uint64 // by group and key
}

func newContents() *contents {
	return &contents{seed: maphash.MakeSeed(), groups: map[string]map[string]uint64{}}
}

// note applies the next record of the log.
func (c *contents) note(id string, r record) {
	keys := c.groups[id]
	if r.value == nil {
		delete(keys, string(r.key))
		if len(keys) == 0 {
			delete(c.groups, id)
		}
		return
	}
	if keys == nil {
		keys = map[string]uint64{}
		c.groups[id] = keys
	}
	keys[string(r.key)] = maphash.Bytes(c.seed, r.value)
}

// update returns the records to append so that the log holds exactly wanted for a group, and applies them to c. If two wanted
// records have the same key, the later wins. That happens when a topic is recreated before the old one's offsets are deleted.
func (c *contents) update(id string, wanted []record) (changes []record) {
	keys, last := c.groups[id], make(map[string]int, len(wanted))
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
		if hash, there := keys[string(r.key)]; last[string(r.key)] == i && (!there || hash != maphash.Bytes(c.seed, r.value)) {
			changes = append(changes, r)
		}
	}
	for _, r := range changes {
		c.note(id, r)
	}
	return changes
}
