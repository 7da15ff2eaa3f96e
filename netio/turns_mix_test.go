package netio

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// mixClient has one request on its way at a time. The loop sends the next, so the load does not depend on the scheduler.
type mixClient struct {
	size, expansion int
	lifetime        int // the requests after which it connects anew, or 0

	conn     net.Conn
	requests int
	sentAt   int // in the bytes that the loop has served
}

// cost is what a request counts, with its turn.
func (c *mixClient) cost() int { return c.size*c.expansion + 2*frameCost }

// drawMix returns two to four classes of clients, which together have more than a round on its way.
func drawMix(seed uint64) (clients []*mixClient, description string) {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(values ...int) int { return values[random.IntN(len(values))] }
	for range 2 + random.IntN(3) {
		class := mixClient{size: pick(8, 200, testRound/4, 3*testRound), expansion: pick(1, 1, 10), lifetime: pick(0, 0, 1, 5)}
		count := pick(10, 30, 100)
		for range count {
			clients = append(clients, new(class))
		}
		description += fmt.Sprintf("; %d of %d bytes times %d with a lifetime of %d", count, class.size, class.expansion, class.lifetime)
	}
	return clients, description[2:]
}

// In a plain queue a request would wait for one request of each other client, which is a pass.
func TestNoMixOfClientsWaitsTwiceAsLongAsInAPlainQueue(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 12
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkMix(t, seed) })
	}
}

func checkMix(t *testing.T, seed uint64) {
	const passes = 8
	clients, description := drawMix(seed)
	pass, largest := 0, 0
	for _, c := range clients {
		pass += c.cost()
		largest = max(largest, c.cost())
	}
	// Besides the queue's bound, a new connection takes some rounds to be accepted and polled.
	bound := 2*pass + 6*max(largest, testRound)

	var s *Server
	served := 0
	request := func(index int) {
		c := clients[index]
		if c.lifetime > 0 && c.requests > 0 && c.requests%c.lifetime == 0 {
			c.conn.Close()
			c.conn = dial(t, s)
		}
		frame := make([]byte, c.size)
		binary.BigEndian.PutUint32(frame, uint32(index))
		send(t, c.conn, appendFrame(nil, frame))
		c.requests++
		c.sentAt = served
	}

	longest, mostOpen := 0, int64(0)
	ended := make(chan struct{})
	s = startInRounds(t, &handler{onFrame: func(x *Exchange) {
		defer x.Drop()
		if served >= passes*pass {
			return
		}
		index := int(binary.BigEndian.Uint32(x.Frame))
		c := clients[index]
		x.Conn.ChargeInput(c.size * (c.expansion - 1))
		longest = max(longest, served-c.sentAt)
		mostOpen = max(mostOpen, s.metrics.ConnectionsOpen.Load())
		served += c.cost()
		if served < passes*pass {
			request(index)
			return
		}

		for _, c := range clients {
			longest = max(longest, served-c.sentAt)
		}
		close(ended)
	}})
	for _, c := range clients {
		c.conn = dial(t, s)
	}
	eventually(t, "all connections", func() bool { return s.metrics.ConnectionsOpen.Load() == int64(len(clients)) })
	s.loops[0].Post(taskFunc(func(*Loop) {
		for index := range clients {
			request(index)
		}
	}))

	<-ended
	if longest > bound {
		t.Errorf("a request waited for %.1f passes, among %s", float64(longest)/float64(pass), description)
	}
	// The connections of a round may have been replaced before the loop hears that they have hung up.
	if most := len(clients) + 4*testRound/frameCost; mostOpen > int64(most) {
		t.Errorf("%d connections were open for %s", mostOpen, description)
	}
}
