package cluster

import (
	"fmt"
	"reflect"
	"testing"

	"millrace/engine/model"
)

func TestOutagesSurviveASnapshot(t *testing.T) {
	m := evenMembers(t, []string{"", "", ""})
	f := func(c Outages, stored string, want []Outage) {
		t.Helper()
		if got := fmt.Sprintf("%x", c.AppendCommand(nil)); got != stored {
			t.Errorf("%+v is stored as %s, want %s", c, got, stored)
		}

		m.do(c, OK)
		if err := m.machine.Restore(appendImage(nil, m.Image())); err != nil {
			t.Fatal(err)
		}
		got := m.Image().Outages
		if got.Clock != c.Clock || len(got.List) != len(want) || (len(want) > 0 && !reflect.DeepEqual(got.List, want)) {
			t.Errorf("after %+v the image has %+v", c, got)
		}
	}

	list := []Outage{{Broker: Session{2, 3}, Starts: 1, Since: 4, IDs: []model.ShardID{{Partition: 1}}}}
	f(Outages{Clock: 5, List: list}, "27010a0104060208010000000000000000000000000000000002", list)
	f(Outages{Clock: 6}, "27010c", list)
	f(Outages{Clock: 7, List: []Outage{}}, "27010e00", nil)
}
