package fair

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const testTurn = 1000

// crowd is clients that always have work, each in pieces of its own size.
type crowd struct {
	queue  Queue[int]
	pieces []int
	usage  []Usage
	served []int
}

func newCrowd(pieces ...int) *crowd {
	c := &crowd{queue: Queue[int]{Turn: testTurn}, pieces: pieces, usage: make([]Usage, len(pieces)), served: make([]int, len(pieces))}
	for client := range pieces {
		c.queue.Push(client, 0)
	}
	return c
}

func (c *crowd) serve(turns int) {
	for range turns {
		client := c.queue.Pop()
		c.queue.Charge(&c.usage[client], c.pieces[client])
		c.served[client] += c.pieces[client]
		c.queue.Push(client, c.usage[client])
	}
}

func TestBusyClientsGetEqualShares(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for clients := 1; clients < 40; clients++ {
		var pieces []int
		for range clients {
			pieces = append(pieces, 1+random.IntN(testTurn))
		}
		c := newCrowd(pieces...)
		c.serve(5000)
		if gap := slices.Max(c.served) - slices.Min(c.served); gap > testTurn {
			t.Errorf("clients with pieces of %v were served %v", pieces, c.served)
		}
	}
}

func TestLightClientGoesFirst(t *testing.T) {
	const light = -1
	c := newCrowd(slices.Repeat([]int{testTurn}, 100)...)
	var usage Usage
	c.serve(101)
	for range 200 {
		c.serve(7)
		c.queue.Push(light, usage)
		if next := c.queue.Pop(); next != light {
			t.Fatalf("client %d goes before the light one", next)
		}
		c.queue.Charge(&usage, 10)
	}
}

func TestThePastCountsForOneTurn(t *testing.T) {
	c := newCrowd(testTurn)
	c.serve(1000)

	c.pieces = append(c.pieces, testTurn)
	c.usage = append(c.usage, 0)
	c.served = []int{0, 0}
	c.queue.Push(1, 0)
	c.serve(10)
	if c.served[1] > c.served[0]+2*testTurn {
		t.Errorf("a client that was alone for long, and a newcomer, were served %v", c.served)
	}
}
