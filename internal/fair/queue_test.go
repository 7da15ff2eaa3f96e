package fair

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const testTurn = 1000

// client asks for one piece at a time.
type client struct {
	piece    int
	pause    int // how much the others are served before it asks again
	lifetime int // the pieces after which it returns as a newcomer, or 0

	usage         Usage
	turns, served int
	asksAt        int       // in crowd.served; when it waits, since when
	ahead         []*client // those that were waiting when it came
	longestWait   int
}

// crowd is a queue and its clients. Its time is what has been served.
type crowd struct {
	t       *testing.T
	queue   Queue[*client]
	waiting []*client // by arrival
	pausing []*client
	served  int
	largest int // piece
}

func newCrowd(t *testing.T, clients ...*client) *crowd {
	c := &crowd{t: t, queue: Queue[*client]{Turn: testTurn}}
	c.add(clients...)
	return c
}

func (c *crowd) add(clients ...*client) {
	for _, each := range clients {
		c.largest = max(c.largest, each.piece)
	}
	c.pausing = append(c.pausing, clients...)
}

// serve gives so many turns, and checks the bound on each wait.
func (c *crowd) serve(turns int) {
	for range turns {
		c.pausing = slices.DeleteFunc(c.pausing, func(each *client) bool {
			if each.asksAt > c.served && len(c.waiting) > 0 {
				return false
			}
			each.asksAt = c.served
			each.ahead = append(each.ahead[:0], c.waiting...)
			c.waiting = append(c.waiting, each)
			c.queue.Push(each, &each.usage)
			return true
		})

		next := c.queue.Pop()
		c.waiting = slices.DeleteFunc(c.waiting, func(each *client) bool { return each == next })
		waited, plain := c.served-next.asksAt, 0
		for _, each := range next.ahead {
			plain += each.piece
		}
		if waited > 2*plain+testTurn+c.largest {
			c.t.Fatalf("a client with pieces of %d waited for %d, and in a plain queue for %d", next.piece, waited, plain)
		}
		next.longestWait = max(next.longestWait, waited)

		c.queue.Charge(&next.usage, next.piece)
		c.queue.EndTurn(next.piece)
		c.served += next.piece
		next.served += next.piece
		next.turns++
		if next.lifetime > 0 && next.turns%next.lifetime == 0 {
			next.usage = Usage{}
		}
		next.asksAt = c.served + next.pause
		c.pausing = append(c.pausing, next)
	}
}

func several(n int, like client) (all []*client) {
	for range n {
		all = append(all, new(like))
	}
	return all
}

func TestNoMixOfClientsExceedsTheBound(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		upTo := func(bits int) int { return 1 + random.IntN(1<<random.IntN(bits+1)) }
		c := newCrowd(t)
		for range 1 + random.IntN(5) { // Each class joins those that are running.
			c.add(several(upTo(7), client{piece: upTo(14), pause: upTo(18) - 1, lifetime: upTo(3) - 1})...)
			c.serve(500)
		}
	}
}

// By turns alone, their shares would differ by a factor of two.
func TestBusyClientsGetAboutEqualShares(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := 1; n < 40; n++ {
		var clients []*client
		for range n {
			clients = append(clients, &client{piece: testTurn/2 + random.IntN(testTurn/2)})
		}
		newCrowd(t, clients...).serve(5000)
		var served []int
		for _, each := range clients {
			served = append(served, each.served)
		}
		if 2*slices.Max(served) > 3*slices.Min(served) {
			t.Errorf("%d clients were served %v", n, served)
		}
	}
}

func TestLightClientGoesFirst(t *testing.T) {
	for name, others := range map[string]client{
		"always wait":           {piece: testTurn},
		"wait for their answer": {piece: testTurn, pause: 80 * testTurn},
		"are always new":        {piece: testTurn / 5, lifetime: 1},
	} {
		light := &client{piece: 2, pause: 7 * testTurn}
		c := newCrowd(t, append(several(100, others), light)...)
		c.serve(2000)
		light.longestWait = 0
		c.serve(5000)
		if light.longestWait > testTurn {
			t.Errorf("beside clients that %s, a light one waited for %d", name, light.longestWait)
		}
	}
}

func TestTimeAloneIsNotHeldAgainstAClient(t *testing.T) {
	old, newcomer := &client{piece: testTurn}, &client{piece: testTurn}
	c := newCrowd(t, old)
	for range 1000 {
		c.queue.Charge(&old.usage, testTurn)
	}
	c.add(newcomer)
	c.serve(10)
	if newcomer.served > old.served+2*testTurn {
		t.Errorf("a client that was alone for long was served %d, and a newcomer %d", old.served, newcomer.served)
	}
}

func TestLightClientGoesFirstWhenAFloodBegins(t *testing.T) {
	light, other := &client{piece: 2}, &client{piece: 2}
	c := newCrowd(t, several(100, client{piece: testTurn / 5, lifetime: 1})...)
	for range 10 * testTurn {
		c.queue.Charge(&light.usage, light.piece)
		c.queue.Charge(&other.usage, other.piece)
	}
	c.add(light)
	c.serve(1)
	if light.turns == 0 {
		t.Error("a light client that was served for long waits behind newcomers")
	}
}

func TestQueueDoesNotAllocate(t *testing.T) {
	q := Queue[int]{Turn: testTurn}
	usage := make([]Usage, 100)
	for i := range usage {
		q.Push(i, &usage[i])
	}
	allocations := testing.AllocsPerRun(1000, func() {
		i := q.Pop()
		q.Charge(&usage[i], i)
		q.EndTurn(i)
		q.Push(i, &usage[i])
	})
	if allocations > 0 {
		t.Errorf("%v allocations a turn", allocations)
	}
}
