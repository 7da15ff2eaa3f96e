package streams

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func goldenChanges() map[string]Change {
	return map[string]Change{
		"01010e0000000000000102": GroupEpoch{7, 258},
		"0201016d0169017201630168017006" + "0165a001" +
			"01016b0176": PutMember{Metadata{"m", "i", "r", "c", "h", "p", 3 * time.Millisecond, Endpoint{"e", 80}, []Tag{{"k", "v"}}}},
		"0301016d":   DeleteMember{"m"},
		"04010e9003": TargetEpoch{7, 200},
		"0501016d02" + "013000020004" + "0130010102": TargetAssignment{"m", Assignment{{"0", Active}: {0, 2}, {"0", Standby}: {1}}},
		"0601016d0e0c01" + "01013000" + "01060a" + "00": CurrentAssignment{"m", Progress{Epoch: 7, PreviousEpoch: 6, State: 1,
			Assigned: owned{{"0", Active}: {3: 5}}, Pending: owned{}}},
		"07010201" + "0130" + "010161" + "0101720406" + "00" + "010173" + "01016c0000" + "01016b0176" +
			"010201610172": PutTopology{&Topology{1, []Subtopology{{
			ID: "0", Sources: []string{"a"}, Repartitions: []kmsg.TopicInfo{{Topic: "r", NumPartitions: 2, ReplicationFactor: 3}},
			Sinks:        []string{"s"},
			Changelogs:   []kmsg.TopicInfo{{Topic: "l", Configs: []kmsg.TopicInfoConfig{{Key: "k", Value: "v"}}}},
			Copartitions: [][]string{{"a", "r"}}}}}},
		"0801016d": Shutdown{"m"},
		"0901":     DeleteGroup{},
	}
}

func TestGoldenChanges(t *testing.T) {
	for want, c := range goldenChanges() {
		b := c.Append(nil)
		parsed, n, err := ParseChange(b)
		if hex.EncodeToString(b) != want || err != nil || n != len(b) || !reflect.DeepEqual(parsed, c) {
			t.Errorf("%+v is %x, want %s; parsed as %+v, %d, %v", c, b, want, parsed, n, err)
		}
		for end := range b {
			if _, _, err := ParseChange(b[:end]); err == nil {
				t.Errorf("%d bytes of %x were parsed", end, b)
			}
		}
	}
}

func TestStateRefusesASecondActiveMember(t *testing.T) {
	s := EmptyState(1)
	task := owned{{"0", Active}: {0: 1}}
	err := errors.Join(s.Apply(PutMember{Metadata{MemberID: "a"}}), s.Apply(PutMember{Metadata{MemberID: "b"}}),
		s.Apply(CurrentAssignment{"a", Progress{Pending: task}}))
	if second := s.Apply(CurrentAssignment{"b", Progress{Assigned: task}}); err != nil || !errors.Is(second, errTwoActives) {
		t.Error(err, second)
	}
}

func FuzzParseChange(f *testing.F) {
	for _, c := range goldenChanges() {
		f.Add(c.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, _, err := ParseChange(b); err == nil {
			if again, _, err := ParseChange(c.Append(nil)); err != nil || !bytes.Equal(again.Append(nil), c.Append(nil)) {
				t.Errorf("%+v became %+v, %v", c, again, err)
			}
		}
	})
}
