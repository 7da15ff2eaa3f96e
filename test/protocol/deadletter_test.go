package protocol

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

const (
	deadLetterTopic  = "errors.deadletterqueue.topic.name"
	takesDeadLetters = "errors.deadletterqueue.group.enable"
)

func letterTopic(t *testing.T, b *bt.Broker) bt.Topic {
	return b.CreateTopic(t, bt.FreshName("dlq.w"), 1, map[string]string{takesDeadLetters: "true"})
}

// letters returns the dead letters in a topic, with the queue's topic and group names replaced by T and G.
func (q *workQueue) letters(topic bt.Topic) (all []string) {
	short := strings.NewReplacer("__dlq.errors.", "", q.topic.Name, "T", q.a.Group, "G")
	for _, r := range q.conn.Records(topic, 0, 0) {
		text := fmt.Sprintf("%s=%s", r.Key, r.Value)
		for _, h := range r.Headers {
			text += fmt.Sprintf(" %s:%s", h.Key, h.Value)
		}
		all = append(all, short.Replace(text))
	}
	return all
}

func TestW42RejectedAndExhaustedRecordsGetLetters(t *testing.T) {
	b, _ := start(t)
	dead := letterTopic(t, b)
	q := newWorkQueue(t, []int{3}, "share.delivery.count.limit=2", deadLetterTopic+"="+dead.Name)
	q.see("0-2#1, ok, 1-1#2, ok", q.a.Take(), q.a.Ack("0-2jra"), q.a.Take(), q.a.Ack("1r"))
	q.awaitOffset("start 3 lag 0")
	q.see("= topic:T partition:0 offset:0 group:G delivery.count:1 message:Offset rejected by client., "+
		"= topic:T partition:0 offset:1 group:G delivery.count:2 message:Offset delivery count exceeded the threshold.", q.letters(dead)...)

	own := workQueueOn(t, b, dead, nil, deadLetterTopic+"="+dead.Name)
	own.see("0-1#1, ok, start 2 lag 0", own.a.Take(), own.a.AckAll("j"), own.a.Offset())
}

func TestW43LettersCarryCopies(t *testing.T) {
	b, _ := start(t)
	dead := letterTopic(t, b)
	q := newWorkQueue(t, nil, deadLetterTopic+"="+dead.Name, "errors.deadletterqueue.copy.record.enable=true")
	records := bt.Numbered(0, 3).Records
	for i := range records {
		records[i].Headers = []bt.Header{{Key: "own", Value: []byte("h")}}
	}
	q.conn.MustProduce(q.topic, 0, bt.NewBatch(records...))
	q.see("0-2#1, ok", q.a.Take(), q.a.Ack("0j"))
	q.awaitOffset("start 1 lag 2")
	q.conn.SetGroupConfig(q.a.Group, "millrace.share.dlq.copy.headers", "true")
	q.conn.Request(bt.DeleteRecordsRequest(q.topic, 0, 2), 2)
	q.see("ok", q.a.Ack("1-2j"))
	q.awaitOffset("start 3 lag 0")
	var heads []string
	for _, letter := range q.letters(dead) {
		head, _, _ := strings.Cut(letter, " topic:")
		heads = append(heads, head)
	}
	q.see("0=value 0, =, 2=value 2 own:h", heads...)
}

func TestW43ManyLargeLetters(t *testing.T) {
	b, _ := start(t)
	dead := letterTopic(t, b)
	q := newWorkQueue(t, nil, deadLetterTopic+"="+dead.Name, "errors.deadletterqueue.copy.record.enable=true")
	for range 6 {
		q.conn.MustProduce(q.topic, 0, bt.BatchOf(strings.Repeat("x", 900_000), "small"))
	}
	q.produce(1500)
	for taken := 0; taken < 1512; taken += len(q.a.Records) {
		q.a.Take()
		q.see("ok", q.a.AckAll("j"))
	}
	q.awaitOffset("start 1512 lag 0")
	seen := map[string]bool{} // an append that times out is repeated
	for _, r := range q.conn.Records(dead, 0, 0) {
		if offset := string(r.Headers[2].Value); !seen[offset] {
			q.see(fmt.Sprint(len(seen)), offset)
			seen[offset] = true
		}
	}
	bt.Want(t, "letters", len(seen), 1512)
}

func TestW44LettersWaitForTheirTopic(t *testing.T) {
	b, _ := start(t)
	good := letterTopic(t, b)
	var queues []*workQueue
	bad := []bt.Topic{{Name: bt.FreshName("dlq.missing")}, b.CreateTopic(t, bt.FreshName("dlq.plain"), 1, nil),
		b.NewTopic(t, 1, map[string]string{takesDeadLetters: "true"}),
		b.CreateTopic(t, bt.FreshName("dlq.compact"), 1, map[string]string{takesDeadLetters: "true", "cleanup.policy": "compact"})}
	for _, topic := range bad {
		q := newWorkQueue(t, []int{2}, deadLetterTopic+"="+topic.Name)
		q.see("0-0#1, ok, 1-1#1, ok, start 0 lag 1", q.a.Take(bt.Limit(1)), q.a.Ack("0j"), q.a.Take(), q.a.Ack("1a"), q.a.Offset())
		queues = append(queues, q)
	}
	bt.Want(t, "waiting", b.Metric(t, "millrace_share_dead_letters_waiting"), 4)
	for i, q := range queues { // the last group gives its letters up
		q.conn.SetGroupConfig(q.a.Group, deadLetterTopic, []string{good.Name, good.Name, good.Name, ""}[i])
	}
	for _, q := range queues {
		q.awaitOffset("start 2 lag 0")
	}
	c := queues[0].conn
	numbers(t, "letters", "[3 0 0 0]", int16(c.LogEnd(good, 0)), int16(c.LogEnd(bad[1], 0)),
		int16(c.LogEnd(bad[2], 0)), int16(c.LogEnd(bad[3], 0)))
}
