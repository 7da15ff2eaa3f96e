package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/netio"
	"millrace/perf"
)

// echo is a whole second protocol. A frame is one byte of length and "TOPIC VALUE"; the value is appended to partition
// 0, read back from the log, and answered as a line.
type echo struct {
	lookup Lookup
	inbox  *Inbox
	pool   *perf.Pool
}

func echoFraming(start []byte) (headBytes, frameBytes int) { return 1, int(start[0]) }

func (e *echo) OnOpen(c *netio.Conn) {
	if e.inbox.Loop == nil {
		e.inbox.Loop = c.Loop()
	}
}
func (*echo) OnSent(*netio.Exchange)  {}
func (*echo) OnHalfClose(*netio.Conn) {}
func (*echo) OnDrain(*netio.Conn)     {}
func (*echo) OnClose(*netio.Conn)     {}
func (*echo) OnTimer(*netio.Loop)     {}

func (e *echo) OnFrame(x *netio.Exchange) {
	topic, value, _ := bytes.Cut(x.Frame, []byte(" "))
	p, err := e.lookup.Partition(TopicRef{Name: topic}, 0)
	r := &echoRequest{e.pool, x, p.Shard, value}
	if err == nil {
		err = p.Shard.Submit(&engine.Append{Loop: e.inbox.Index, Owner: r, ExpectedEpoch: p.LeaderEpoch, RequireHighWatermark: true,
			Header: model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}}, r)
	}
	if err != nil {
		r.reply(err)
	}
}

type echoRequest struct {
	pool  *perf.Pool
	x     *netio.Exchange
	shard *engine.Shard
	value []byte
}

func (r *echoRequest) SizeBound() int { return model.SizeBound(1, len(r.value)) }

func (r *echoRequest) EncodeAppend(b *model.Builder, offset int64) error {
	b.Add(&model.Record{Offset: offset, Value: r.value})
	return nil
}

func (r *echoRequest) Appended(a *engine.Append) {
	var span engine.Span
	defer span.Release()
	if err := errors.Join(a.Err, r.shard.Reader().ReadLoaded(&span, a.BaseOffset, a.LastOffset+1, 1)); err != nil {
		r.reply(err)
		return
	}
	var record model.Record
	must(model.ParseRecord(span.Bytes()[model.HeaderSize+model.BlockHeaderSize:], &record))
	r.reply(record.Offset, string(record.Value))
}

func (r *echoRequest) reply(words ...any) {
	b := r.pool.Get(512)
	b.B = fmt.Appendln(b.B, words...)
	r.x.Reply(b)
}

func TestSecondProtocolPublishesAndReads(t *testing.T) {
	n, pool := newTestNode(t), perf.NewPool(1<<20)
	createTopic(t, n, "t")
	n.NewInbox(nil) // another protocol's
	server := must(netio.Start(netio.Options{Loops: 1, Pool: pool, Listeners: []netio.Listener{
		{Name: "ECHO", Address: "127.0.0.1:0", Framing: echoFraming, Handler: &echo{n.CachedLookup(), n.NewInbox(nil), pool}}}}))
	defer server.Stop(t.Context())
	c := must(net.Dial("tcp", server.Addresses()[0])).(*net.TCPConn)
	defer c.Close()
	must(io.WriteString(c, "\x05t one\x05x two\x07t three"))
	c.CloseWrite()
	if got, want := string(must(io.ReadAll(c))), "0 one\nno topic has that name\n1 three\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
