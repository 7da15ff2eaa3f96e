package metrics

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"millrace/engine"
	"millrace/engine/model"
)

func TestM28TotalsDoNotFall(t *testing.T) {
	var ledger topicLedger
	accounts, counters, now := map[model.TopicID]*topicAccount{}, map[string]*engine.Throughput{}, time.Now()
	replace := func(name string) {
		id := model.TopicID{name[0]}
		if accounts[id] == nil {
			accounts[id] = &topicAccount{name: name}
		}
		counters[name] = new(engine.Throughput)
		accounts[id].track(3, counters[name])
	}
	f := func(written map[string]int64, want string) {
		t.Helper()
		for name, bytes := range written {
			counters[name].BytesIn.Add(bytes)
		}
		shown, unshown := ledger.settle(accounts, 2, now)
		var totals []string
		for _, a := range shown {
			totals = append(totals, fmt.Sprint(a.name, "=", a.total[0]))
		}
		slices.Sort(totals)
		if got := fmt.Sprintf("%s, %d others=%d, all=%d", totals, len(unshown), ledger.other[0], ledger.all[0]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	replace("a")
	replace("b")
	replace("c")
	f(map[string]int64{"a": 1, "b": 20, "c": 30}, "[b=20 c=30], 1 others=1, all=51")
	f(map[string]int64{"a": 100}, "[b=20 c=30], 1 others=101, all=151") // Topics in use keep their series.
	counters["b"].BytesIn.Add(2)
	replace("b") // The replica has moved to another directory.
	f(map[string]int64{"b": 3}, "[b=25 c=30], 1 others=101, all=156")
	now = now.Add(topicIdleAfter)
	f(map[string]int64{"a": 1, "b": 1}, "[a=102 b=26], 1 others=101, all=158")
	delete(accounts, model.TopicID{'b'})
	f(nil, "[a=102 c=30], 0 others=101, all=158")
}
