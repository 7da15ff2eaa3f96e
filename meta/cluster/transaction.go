package cluster

import (
	"hash/maphash"
	"slices"

	"millrace/engine/model"
)

// transaction builds the next image from one command. It has nothing to do with Kafka's transactions.
//
// next begins as a shallow copy of before, which other goroutines still read, so a map, slice or topic must be copied before it is
// modified. There is no rollback: an item of a command must be checked before it changes anything. Look-ups in next see the
// transaction's changes, but next.Topics does not.
type transaction struct {
	before  *Image
	next    Image
	delta   Delta
	ordered radixTxn[*Topic]
	owned   map[*Topic]bool // see own
	dry     bool            // Only count new topics, because indexing them is most of the work.
	avoided []int32         // Automatic placement treats these brokers as cordoned.

	racksFirst bool // Automatic placement follows LevelRacksFirst at any level. Only a proposer may set this.
}

func newTransaction(before *Image) *transaction {
	t := &transaction{before: before, next: *before, ordered: beginTxn(before.ordered)}
	t.next.Version++
	return t
}

// commit returns the changes. It copies the new image out of the transaction, because a pointer into the transaction would keep
// the previous image alive, and through it all earlier ones.
func (t *transaction) commit() Delta {
	next := t.next
	next.ordered = wrapTree(txnOf(t.ordered).Commit())
	t.delta.Image = &next
	return t.delta
}

// put stores a topic, new or changed. It indexes a new name for the check of names that differ only in dots and underscores.
func (t *transaction) put(topic *Topic) {
	old := t.topicByName(topic.Name)
	n := &t.next
	n.byName = n.byName.with(maphash.String(n.seed, topic.Name), topic.Name, topic)
	n.byID = n.byID.with(maphash.Bytes(n.seed, topic.ID[:]), string(topic.ID[:]), topic)
	txnOf(t.ordered).Insert([]byte(topic.Name), topic)

	n.partitionCount += len(topic.Partitions)
	if old != nil {
		n.partitionCount -= len(old.Partitions)
	} else if key, ok := collisionKey(topic.Name); ok {
		t.setCollisions(key, append(slices.Clone(n.collisions(key)), topic.Name))
	}

	t.delta.Topics = append(t.delta.Topics, TopicChange{Old: old, New: topic})
}

// remove deletes a topic, and remembers its ID among the last deletedTopicsMax; see Image.Deleted. A tiered topic leaves a
// tombstone until its objects are removed.
func (t *transaction) remove(topic *Topic) {
	n := &t.next
	n.byName = n.byName.without(maphash.String(n.seed, topic.Name), topic.Name)
	n.byID = n.byID.without(maphash.Bytes(n.seed, topic.ID[:]), string(topic.ID[:]))
	txnOf(t.ordered).Delete([]byte(topic.Name))

	n.partitionCount -= len(topic.Partitions)
	if key, ok := collisionKey(topic.Name); ok {
		own := func(name string) bool { return name == topic.Name }
		t.setCollisions(key, slices.DeleteFunc(slices.Clone(n.collisions(key)), own))
	}

	t.removeTiers(topic)
	n.deleted = append(n.deleted, topic.ID)
	n.deleted = n.deleted[max(len(n.deleted)-deletedTopicsMax, 0):]
	t.delta.Topics = append(t.delta.Topics, TopicChange{Old: topic})
}

func (t *transaction) setCollisions(key string, names []string) {
	n := &t.next
	hash := maphash.String(n.seed, key)
	if len(names) == 0 {
		n.byCollision = n.byCollision.without(hash, key)
	} else {
		n.byCollision = n.byCollision.with(hash, key, names)
	}
}

// collisions returns the topic names whose collisionKey is key.
func (i *Image) collisions(key string) []string {
	names, _ := i.byCollision.get(maphash.String(i.seed, key), []byte(key))
	return names
}

func (t *transaction) topicByName(name string) *Topic { return t.next.TopicByName([]byte(name)) }

func (t *transaction) topicByID(id model.TopicID) *Topic { return t.next.TopicByID(id) }
