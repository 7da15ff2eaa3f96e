package delivery

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/config"
	"millrace/node/partition"
	"millrace/node/queue"
)

const (
	// letterWritersMax limits how many share-partitions build and send dead letters at a time.
	letterWritersMax = 16
	// Limits on a batch of dead letters. A batch always holds at least one.
	lettersMax     = 1000
	letterBytesMax = 512 << 10

	letterTimeout = 5 * time.Second
	letterRetry   = time.Second
)

func (p *Partition) startLettersLocked() {
	if !p.writesLetters && p.window != nil && p.window.Counts().Archiving > 0 {
		p.writesLetters = true
		p.service.spawn(p.writeLetters)
	}
}

// writeLetters writes the pending dead letters. It marks a record as finished only once its dead letter is stored, so a crash
// in between may duplicate a dead letter but never loses one.
func (p *Partition) writeLetters() {
	s := p.service
	for s.ctx.Err() == nil {
		due, c := p.nextLetters()
		if len(due) == 0 {
			return
		}
		var err error
		if c != nil {
			s.letters <- struct{}{}
			due, err = p.sendLetters(due, c) //rule: a record waits for its dead letter; off: { p.sendLetters(due, c) }
			<-s.letters
		}
		p.lettersSent(due, err)
		if err != nil {
			s.warn("cannot write dead letters, retrying",
				"group", p.group.Name, "topic", p.found.Topic.Name, "partition", p.id.Partition, "reason", err)
			sleep.For(s.ctx, letterRetry)
		}
	}
}

// nextLetters returns the next records that need dead letters. The config is nil if the group no longer has a dead-letter
// topic.
func (p *Partition) nextLetters() (due []queue.Letter, c *config.Share) {
	defer p.unlock()
	if p.lock() {
		due = p.window.Letters(lettersMax)
		if p.window.Rules.DeadLetters {
			c = p.config
		}
	}
	p.writesLetters = len(due) > 0
	return due, c
}

func (p *Partition) lettersSent(sent []queue.Letter, err error) {
	defer p.unlock()
	switch {
	case !p.lock():
	case err != nil:
		p.problem = "dead letters wait: " + err.Error()
	default:
		p.problem = ""
		p.window.Archived(sent)
		p.signalLocked()
		p.service.save(p)
	}
}

// sendLetters appends one batch of dead letters with acks=all, and returns the prefix of due that it covers.
func (p *Partition) sendLetters(due []queue.Letter, c *config.Share) ([]queue.Letter, error) {
	n := p.service.o.Node
	version := n.Image().Version
	to, bytesMax, err := p.letterbox(c)
	if err != nil {
		return nil, err
	}
	b := &letterBatch{p: p, config: c, now: time.Now().UnixMilli(), bytesMax: min(bytesMax/2, letterBytesMax)}
	for _, l := range due {
		if err := b.add(l); err != nil {
			return nil, fmt.Errorf("the record at offset %d cannot be read: %w", b.at, err)
		}
	}
	ctx, cancel := n.RPC.WithTimeout(p.service.ctx, letterTimeout)
	defer cancel()
	r, err := partition.AppendCall.Await(ctx, n.RPC, n.RPC.Leader(to),
		partition.AppendRequest{Shard: to, Version: version, Producer: partition.Producer{ID: -1}, Records: b.records})
	if err != nil || r.Full {
		return nil, fmt.Errorf("cannot write to %s-%d: it needs a leader, enough in-sync replicas and disk space",
			c.DeadLetterTopic, to.Partition)
	}
	return b.sent, nil
}

// letterbox returns the partition that receives the dead letters. The broker writes them without any client's ACLs, so the
// topic must opt in.
func (p *Partition) letterbox(c *config.Share) (to model.ShardID, bytesMax int, err error) {
	n, name := p.service.o.Node, c.DeadLetterTopic
	t := n.Image().TopicByName([]byte(name))
	target := config.DeadLetterTarget{Name: name, Prefix: c.DeadLetterPrefix, Exists: t != nil}
	if t != nil {
		topic := n.Settings().Topic(t.Configs)
		target.Consents, target.Compacted, bytesMax = topic.TakesDeadLetters, topic.CleanupCompact, topic.MessageBytesMax
	}
	if err := target.Check(); err != nil {
		return to, 0, err
	}
	if err := n.CheckWritable(t); err != nil {
		return to, 0, fmt.Errorf("topic %s cannot accept dead letters: %w", name, err)
	}
	return model.ShardID{Topic: t.ID, Partition: p.id.Partition % int32(len(t.Partitions))}, bytesMax, nil
}

// letterBatch collects dead letters as flat records.
type letterBatch struct {
	p        *Partition
	config   *config.Share
	now      int64
	bytesMax int

	reader  partition.Reader
	records []byte
	sent    []queue.Letter
	due     queue.Letter
	at      int64 // The next offset in due that has no dead letter yet.
}

func (b *letterBatch) full() bool { return len(b.records) > b.bytesMax }

// add adds dead letters for as much of a range as fits. A record that is no longer in the log gets a dead letter without its
// content.
func (b *letterBatch) add(due queue.Letter) error {
	for b.due, b.at = due, due.First; b.at < due.Next && !b.full(); {
		next := due.Next
		if start := b.p.logState().LogStart; b.at < start {
			next = min(next, start)
		} else if b.config.CopyRecord || b.config.CopyHeaders {
			var err error
			next, err = b.reader.Scan(b.p.log(), partition.Scan{From: b.at, To: due.Next, BytesMax: b.bytesMax, Blocking: true}, b)
			if err != nil {
				return err
			}
		}
		b.putBare(next)
	}
	due.Next = b.at
	if due.Len() > 0 {
		b.sent = append(b.sent, due)
	}
	return nil
}

// Visit implements partition.Visitor.
func (b *letterBatch) Visit(r *partition.Record) bool {
	b.putBare(r.Offset)
	if !b.full() {
		b.put(&r.Record)
	}
	return !b.full()
}

func (b *letterBatch) putBare(next int64) {
	for b.at < next && !b.full() {
		b.put(&model.Record{})
	}
}

// put adds the dead letter for offset b.at, with the headers of KIP-1191.
func (b *letterBatch) put(original *model.Record) {
	message := "Offset delivery count exceeded the threshold."
	if b.due.Rejected {
		message = "Offset rejected by client."
	}
	own := [][2]string{
		{"topic", b.p.found.Topic.Name},
		{"partition", strconv.Itoa(int(b.p.id.Partition))},
		{"offset", strconv.FormatInt(b.at, 10)},
		{"group", b.p.group.Name},
		{"delivery.count", strconv.Itoa(int(b.due.Deliveries))},
		{"message", message},
	}
	letter := model.Record{TimestampDelta: b.now}
	if b.config.CopyRecord {
		letter.Key, letter.Value = original.Key, original.Value
	}
	count, size := binary.Varint(original.Headers)
	if !b.config.CopyHeaders {
		count, size = 0, len(original.Headers)
	}
	letter.Headers = append(binary.AppendVarint(nil, count+int64(len(own))), original.Headers[size:]...)
	for _, h := range own {
		for _, text := range []string{"__dlq.errors." + h[0], h[1]} {
			letter.Headers = append(binary.AppendVarint(letter.Headers, int64(len(text))), text...)
		}
	}
	b.records = partition.AppendRecord(b.records, &letter)
	b.at++
}
