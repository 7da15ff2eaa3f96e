package cluster

import (
	"fmt"
	"reflect"
	"testing"

	"millrace/engine/model"
)

func TestStandstillsSurviveASnapshot(t *testing.T) {
	m := evenMembers(t, []string{"", "", ""})
	f := func(c Standstills, stored string, want []Standstill) {
		t.Helper()
		if got := fmt.Sprintf("%x", c.AppendCommand(nil)); got != stored {
			t.Errorf("%+v is stored as %s, want %s", c, got, stored)
		}

		m.do(c, OK)
		if err := m.machine.Restore(appendImage(nil, m.Image())); err != nil {
			t.Fatal(err)
		}
		got := m.Image().Standstills
		if got.Clock != c.Clock || len(got.List) != len(want) || (len(want) > 0 && !reflect.DeepEqual(got.List, want)) {
			t.Errorf("after %+v the image has %+v", c, got)
		}
	}

	list := []Standstill{{Broker: Session{2, 3}, Starts: 1, Since: 4, IDs: []model.ShardID{{Partition: 1}}}}
	f(Standstills{Clock: 5, List: list}, "27010a0104060208010000000000000000000000000000000002", list)
	f(Standstills{Clock: 6}, "27010c", list)
	f(Standstills{Clock: 7, List: []Standstill{}}, "27010e00", nil)
}
