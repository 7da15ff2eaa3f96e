package brokertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AwaitOffsetsTopic waits until the latest record of each key in __consumer_offsets matches want, and returns the total number
// of records. In want, a commit is "GROUP=OFFSET", a classic group "GROUP:MEMBERS", and any other record "GROUP#TYPE". leader
// connects to the topic's leader, and is called again after an error.
func AwaitOffsetsTopic(t testing.TB, want string, leader func() *Conn) (records int) {
	t.Helper()
	c, state, next, seen := leader(), map[string]string{}, int64(0), ""
	defer func() {
		if seen != want {
			t.Logf("the topic has %q", seen)
		}
	}()
	Eventually(t, "__consumer_offsets has "+want, func() bool {
		m := c.Request(MetadataRequest("__consumer_offsets"), 12).(*kmsg.MetadataResponse).Topics[0] // which creates it
		p := kmsg.FetchResponseTopicPartition{ErrorCode: m.ErrorCode}
		if m.ErrorCode == ErrNone {
			p = c.Fetch(Topic{Name: *m.Topic, ID: m.TopicID}, 0, next)
		}
		if p.ErrorCode != ErrNone {
			c = leader()
			return false
		}
		fetched, end, err := Delivered(p, next)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range fetched {
			state[string(r.Key)] = describeGroupRecord(t, r)
			if r.Value == nil {
				delete(state, string(r.Key))
			}
		}
		records, next, seen = records+len(fetched), end, strings.Join(slices.Sorted(maps.Values(state)), " ")
		return seen == want && next == p.HighWatermark
	})
	return records
}

func describeGroupRecord(t testing.TB, r Record) (text string) {
	var (
		key     kmsg.GroupMetadataKey // every key begins like this one
		commit  kmsg.OffsetCommitValue
		classic kmsg.GroupMetadataValue
	)
	err := key.ReadFrom(r.Key)
	switch {
	case err != nil || r.Value == nil:
	case key.Version == 1:
		err = commit.ReadFrom(r.Value)
		text = fmt.Sprint(key.Group, "=", commit.Offset)
	case key.Version == 2:
		err = classic.ReadFrom(r.Value)
		text = fmt.Sprint(key.Group, ":", len(classic.Members))
	default:
		text = fmt.Sprint(key.Group, "#", key.Version)
	}
	if err != nil {
		t.Fatalf("record %x=%x: %v", r.Key, r.Value, err)
	}
	return text
}
