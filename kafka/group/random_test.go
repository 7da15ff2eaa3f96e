package group

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/share"
	"millrace/kafka/txn"
)

// randomCommand returns changes of the kinds that feature level 11 has, for a few groups that grow to several pages of offsets.
func randomCommand(r *rand.Rand) []byte {
	var changes []Change
	for range 1 + r.IntN(40) {
		topic, member, transaction := r.IntN(3), "m"+strconv.Itoa(r.IntN(2)), "x"+strconv.Itoa(r.IntN(2))
		c := Change{kind: kindPutOffset, Group: strconv.Itoa(r.IntN(1 + r.IntN(8))), Topic: model.TopicID{byte(topic)},
			TopicName: strconv.Itoa(topic), Partition: r.Int32N(300), TransactionalID: transaction,
			Offset: Offset{Offset: r.Int64N(99), Metadata: strings.Repeat("m", 100*r.IntN(3)), Expires: r.Int64N(3) - 2}}
		switch n := r.IntN(4000); {
		case n < 2:
			c.kind = kindDeleteTopic
		case n < 8:
			c.kind = kindDeleteGroup
		case n < 20:
			c.kind = kindDeleteShares
		case n < 60:
			c.kind, c.Share = kindPutShare, SharePartition{Start: 1, Altered: n%2 == 0}
		case n < 100:
			c.kind, c.Classic = kindPutClassic, &Classic{Generation: int32(n), Members: make([]ClassicMember, n%3)}
		case n < 200:
			c.kind, c.steps = kindConsumer, []step{consumer.GroupEpoch{Epoch: int32(n)}, consumer.DeleteMember{MemberID: member}}
		case n < 300:
			c.kind, c.steps = kindConsumer, []step{consumer.PutMember{Subscription: consumer.Subscription{MemberID: member}}}
		case n < 330:
			c.kind, c.steps = kindShare, []step{share.PutMember{Subscription: share.Subscription{MemberID: member}},
				share.MemberEpoch{MemberID: member, Epoch: int32(n)}}
		case n < 450:
			phase := []txn.Phase{txn.Ongoing, txn.PrepareCommit, txn.PrepareAbort}[n%3]
			c.kind, c.Transaction = kindTransaction, &txn.Change{Record: txn.Record{ID: transaction, Phase: phase}, Groups: []string{"0", "1"}}
		case n < 800:
			c.kind, c.Partition = kindStageOffset, c.Partition%5
		case n < 1400:
			c.kind = kindDeleteOffset
		}
		changes = append(changes, c)
	}
	return AppendCommand(nil, changes)
}

// Nodes compare the hashes of their snapshots, also during an upgrade. The digest is that of the release with feature level 11.
func TestStoreAgreesWithTheLastRelease(t *testing.T) {
	r, s, digest := rand.New(rand.NewPCG(1, 2)), NewStore(), sha256.New()
	for i := range 1000 {
		result, err := s.Apply(randomCommand(r))
		if err != nil {
			t.Fatal(err)
		}
		digest.Write(result)
		if i%10 == 0 {
			digest.Write(snapshotOf(t, s))
		}
	}
	if got, want := fmt.Sprintf("%x", digest.Sum(nil)[:8]), "d8f0220e10734a6e"; got != want {
		t.Errorf("digest %s, want %s", got, want)
	}
}
