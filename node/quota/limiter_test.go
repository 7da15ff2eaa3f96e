package quota

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"millrace/meta/cluster"
)

const (
	produced  = cluster.ProducerByteRate
	fetched   = cluster.ConsumerByteRate
	requested = cluster.RequestPercentage
	mutated   = cluster.ControllerMutationRate
)

// quotaTest is a limiter with a manually advanced clock.
type quotaTest struct {
	*testing.T
	*Limiter
	machine *cluster.Machine
	clock   time.Time
}

// Propose implements cluster.Proposer.
func (q *quotaTest) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	return q.machine.Apply(command)
}

func newQuotaTest(t *testing.T) *quotaTest {
	q := &quotaTest{T: t, machine: cluster.NewMachine(), clock: time.Unix(1_000_000, 0)}
	q.Limiter = New(Options{Rates: Windows{11, time.Second}, Mutations: Windows{11, time.Second}, Now: func() time.Time { return q.clock }})
	return q
}

func part(name string) cluster.QuotaPart {
	switch name {
	case "":
		return cluster.QuotaPart{}
	case "*":
		return cluster.QuotaPart{Match: cluster.QuotaDefault}
	}
	return cluster.QuotaPart{Match: cluster.QuotaNamed, Name: name}
}

// limit sets a quota for a user and a client id. "*" selects the default, and "" leaves that part out.
func (q *quotaTest) limit(user, client string, key cluster.QuotaKey, value float64) {
	q.Helper()
	e := cluster.QuotaEntity{cluster.QuotaUser: part(user), cluster.QuotaClientID: part(client)}
	changes := []cluster.QuotaChange{{Entity: e, Set: []cluster.QuotaSetting{{Key: key, Value: value}}}}
	outcomes, err := cluster.NewClient(q, 1, q.machine).AlterQuotas(q.Context(), cluster.AlterQuotas{Changes: changes})
	if err != nil || outcomes[0].Failed() {
		q.Fatal(outcomes, err)
	}
	q.Set(q.machine.Image())
}

func (q *quotaTest) of(id string) *Client { return q.Client(nil, "me", []byte(id)) }

func (q *quotaTest) equal(what string, got, want any) {
	q.Helper()
	if got != want {
		q.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestRates(t *testing.T) {
	q := newQuotaTest(t)
	q.limit("", "*", produced, 1000)
	c := q.of("a")
	q.equal("up to the quota", c.Record(produced, 10_000), time.Duration(0))
	q.equal("above it", c.Record(produced, 5000), 5*time.Second)
	q.equal("another client", q.of("b").Record(produced, 1), time.Duration(0))
	q.equal("another quota", c.Record(fetched, 1e9), time.Duration(0))
	q.clock = q.clock.Add(3500 * time.Millisecond)
	q.equal("later in a window", c.Record(produced, 0), 4500*time.Millisecond)
	q.clock = q.clock.Add(4500 * time.Millisecond)
	q.equal("at the begin of a window", c.Record(produced, 0), 5*time.Second)
	q.clock = q.clock.Add(3 * time.Second)
	q.equal("when the window is gone", c.Record(produced, 0), time.Duration(0))
	q.equal("the longest wait", c.Record(produced, 1e12), time.Hour)
	q.clock = q.clock.Add(1000 * time.Hour)
	q.equal("after a long time", c.Record(produced, 10_000), time.Duration(0))
}

// A client that obeys its throttle times converges on its quota.
func TestWaitingKeepsTheRate(t *testing.T) {
	q := newQuotaTest(t)
	q.limit("", "*", fetched, 1<<20)
	rng := rand.New(rand.NewPCG(1, 2))
	began, used := q.clock, 0.0
	for q.clock.Sub(began) < 10*time.Minute {
		n := rng.Float64() * (1 << 20)
		used += n
		q.clock = q.clock.Add(time.Millisecond + q.of("a").Record(fetched, n))
	}
	if rate := used / q.clock.Sub(began).Seconds(); rate < 0.9*(1<<20) || rate > 1.1*(1<<20) {
		t.Errorf("rate %.0f", rate)
	}
}

func TestRequestTime(t *testing.T) {
	q := newQuotaTest(t)
	q.limit("me", "", requested, 50)
	c := q.of("a")
	busy := func(c *Client, d time.Duration) { c.During(func() { q.clock = q.clock.Add(d) }) }
	busy(c, 5*time.Second)
	q.equal("half of the time", c.Record(requested, 0), time.Duration(0))
	busy(q.of("b"), 500*time.Millisecond)
	q.equal("more, by another of the user", c.Record(requested, 0), 500*time.Millisecond)
	busy(c, 5500*time.Millisecond)
	q.equal("at most a window", c.Record(requested, 0), time.Second)
}

func TestMutations(t *testing.T) {
	q := newQuotaTest(t)
	q.limit("", "*", mutated, 2)
	c := q.of("a")
	f := func(partitions int, strict bool, wantWait time.Duration, wantOK bool) {
		t.Helper()
		wait, ok := c.Mutate(partitions, strict)
		q.equal(fmt.Sprint(partitions, strict), fmt.Sprint(wait, ok), fmt.Sprint(wantWait, wantOK))
	}
	f(22, true, 0, true)
	f(4, true, 0, true)
	f(1, true, 2*time.Second, false)
	f(1, false, 2500*time.Millisecond, true)
	q.clock = q.clock.Add(2500 * time.Millisecond)
	f(1, true, 0, true)
	f(1, true, 500*time.Millisecond, false)
	q.clock = q.clock.Add(time.Hour)
	f(22, false, 0, true)
	f(2, false, time.Second, true)
}

func TestPrecedence(t *testing.T) {
	q := newQuotaTest(t)
	places := [][2]string{{"", "*"}, {"", "c"}, {"*", ""}, {"*", "*"}, {"*", "c"}, {"me", ""}, {"me", "*"}, {"me", "c"}}
	q.limit("other", "c", produced, 1)
	q.limit("", "other", produced, 1)
	for i, p := range places {
		q.limit(p[0], p[1], produced, float64(i+1))
		q.limit("me", "c", fetched, 99) // a different kind of quota
		most, _ := q.of("c").Burst(produced)
		q.equal(fmt.Sprint(p), most, float64(i+1)*10)
	}
	if _, limited := q.of("c").Burst(mutated); limited {
		t.Error("a quota that nobody set")
	}
	for i := len(places) - 1; i > 0; i-- {
		q.limit(places[i][0], places[i][1], produced, 0)
		most, _ := q.of("c").Burst(produced)
		q.equal(fmt.Sprint(places[i-1], " again"), most, float64(i)*10)
	}
}

// All client ids of a user share the user's quota, but a default client id quota applies to each id separately.
func TestWhoIsMeasuredTogether(t *testing.T) {
	f := func(user, client string, together bool) {
		t.Helper()
		q := newQuotaTest(t)
		q.limit(user, client, produced, 1)
		q.of("a").Record(produced, 100)
		q.equal(fmt.Sprint(user, client), q.of("b").Record(produced, 0) > 0, together)
	}
	f("me", "", true)
	f("*", "", true)
	f("me", "*", false)
	f("*", "*", false)
	f("", "*", false)
}

func TestClientsAreKept(t *testing.T) {
	q := newQuotaTest(t)
	q.equal("without quotas", q.of("a") == nil, true)
	var none *Client
	none.During(func() { q.clock = q.clock.Add(time.Second) })
	q.equal("nobody's wait", none.Record(produced, 1e9), time.Duration(0))
	q.limit("other", "", produced, 1)
	c := q.of("a")
	q.equal("a client without a quota", c.Record(produced, 1e9), time.Duration(0))
	q.equal("is kept", q.Client(c, "me", []byte("a")) == c, true)
	q.equal("costs nothing to ask for", testing.AllocsPerRun(100, func() { c = q.Client(c, "me", []byte("a")) }), 0.0)
	q.equal("is another for another id", q.Client(c, "me", []byte("b")) == c, false)
	q.limit("", "*", produced, 100)
	again := q.Client(c, "me", []byte("a"))
	q.equal("is another after a change", again == c, false)
	again.Record(produced, 2000)
	q.limit("", "*", produced, 1000)
	q.equal("what was used counts after a change", q.of("a").Record(produced, 10_000), 2*time.Second)
	long := strings.Repeat("x", 300)
	c = q.of(long)
	q.equal("a long id is cut", q.Client(c, "me", []byte(long)) == c && len(c.id) == 256, true)
}

func TestClientsAreBounded(t *testing.T) {
	q := newQuotaTest(t)
	q.limit("", "*", produced, 1)
	for i := range metersMax {
		q.of(fmt.Sprint(i))
	}
	q.equal("others have to wait", q.of("x").Record(produced, 100) > 0 && q.of("y").Record(produced, 0) > 0, true)
	q.equal("one of the first does not", q.of("7").Record(produced, 0), time.Duration(0))
	y := q.of("y")
	n, most := q.Measured()
	q.equal("measured", n, most+1)
	q.clock = q.clock.Add(9 * time.Second)
	q.of("7").Record(produced, 100)
	q.clock = q.clock.Add(3 * time.Second)
	q.of("x").Record(produced, 100)
	q.equal("when the first do nothing any more, others are apart", q.of("y").Record(produced, 0), time.Duration(0))
	q.equal("who did something has to wait", q.of("7").Record(produced, 0) > 0, true)
	n, _ = q.Measured()
	q.equal("measured then", n, 3)
	q.clock = q.clock.Add(time.Hour - time.Second)
	q.of("7")
	q.clock = q.clock.Add(2 * time.Second)
	q.clock = q.clock.Add(meterSweep)
	x := q.of("x")
	n, _ = q.Measured()
	q.equal("measured after an hour", n, 2)
	q.equal("whoever was forgotten is looked up again", q.Client(y, "me", []byte("y")) == y, false)
	x.Record(produced, 100)
	q.equal("what was one is apart", q.of("y").Record(produced, 0), time.Duration(0))
	q.limit("", "*", produced, 0)
	n, _ = q.Measured()
	q.equal("measured without quotas", n, 0)
}
