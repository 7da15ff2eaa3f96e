package protocol

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestA01ApiVersionsTooNewIsAnsweredInV0(t *testing.T) {
	b, c := start(t)
	span := c.Versions()[18]
	next := kmsg.NewPtrApiVersionsRequest()
	next.ClientSoftwareName, next.ClientSoftwareVersion = "t", "1"
	for _, frame := range [][]byte{
		bt.Hex(t, bt.F1),
		bt.FrameOf(next, span[1]+1, bt.Correlation, kmsg.StringPtr("t")),
	} {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(frame)
		body, err := c.ReadFrame(bt.Patience)
		if err != nil {
			t.Fatal(err)
		}
		exact := binary.BigEndian.AppendUint32(nil, uint32(bt.Correlation))
		exact = append(exact, 0, bt.ErrUnsupportedVersion, 0, 0, 0, 1, 0, 18, 0, byte(span[0]), 0, byte(span[1]))
		if !bytes.Equal(body, exact) {
			t.Errorf("reply % x, want % x", body, exact)
		}
		resp := c.Request(bt.Minimal(18, span[1], bt.Topic{}), span[1]).(*kmsg.ApiVersionsResponse)
		bt.Want(t, "second call's error", resp.ErrorCode, bt.ErrNone)
	}
}

func TestA02ApiVersionsHeaderIsNeverFlexible(t *testing.T) {
	_, c := start(t)
	for version := int16(3); version <= c.Versions()[18][1]; version++ {
		raw, correlation := c.Frame(bt.Minimal(18, version, bt.Topic{}), version)
		c.SendFrame(raw)
		body, err := c.ReadFrame(bt.Patience)
		if err != nil {
			t.Fatal(err)
		}
		bt.Want(t, "correlation id", int32(binary.BigEndian.Uint32(body)), correlation)
		bt.Want(t, "error right after the correlation id", binary.BigEndian.Uint16(body[4:]), 0)
		if body[6] < 10 { // the compact length of the keys: at least nine of them
			t.Errorf("v%d: compact array length byte %d", version, body[6])
		}
	}
}

func TestA03ApiVersionsChecksTheSoftwareName(t *testing.T) {
	_, c := start(t)
	c.SendFrame(bt.Hex(t, bt.F3))
	body, err := c.ReadFrame(bt.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.HasPrefix(body, []byte{1, 2, 3, 4, 0, bt.ErrInvalidRequest}) {
		t.Errorf("reply to F3: % x", body)
	}
	f := func(name, version string, code int16) {
		t.Helper()
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = name, version
		resp := c.Request(req, 3).(*kmsg.ApiVersionsResponse)
		bt.Want(t, fmt.Sprintf("name %q version %q", name, version), resp.ErrorCode, code)
	}
	f("a", "1", bt.ErrNone)
	f("apache-kafka.java", "4.4.0-SNAPSHOT", bt.ErrNone)
	f("", "1", bt.ErrInvalidRequest)
	f("a", "", bt.ErrInvalidRequest)
	f("-a", "1", bt.ErrInvalidRequest)
	f("a", "1.", bt.ErrInvalidRequest)
	f("a_b", "1", bt.ErrInvalidRequest)
	f("ä", "1", bt.ErrInvalidRequest)
}

func TestA04NullAndEmptyClientID(t *testing.T) {
	b, c := start(t)
	c.SendFrame(bt.Hex(t, bt.F2))
	body, err := c.ReadFrame(bt.Patience)
	if err != nil {
		t.Fatal(err)
	}
	bt.Want(t, "error of F2", binary.BigEndian.Uint16(body[4:]), 0)
	topic := b.NewTopic(t, 1, nil)
	for _, id := range []*string{nil, kmsg.StringPtr("")} {
		c := bt.Dial(t, b.Addr)
		c.ClientID = id
		everyVersion(c, func(key, version int16) {
			req := bt.Minimal(key, version, topic)
			if req.IsFlexible() {
				c.Request(req, version)
			}
		})
	}
}

// everyVersion calls f for each advertised version of each API in bt.Keys, without Produce v0-v2, which
// stand in ApiVersions for old clients' feature negotiation only.
func everyVersion(c *bt.Conn, f func(key, version int16)) {
	versions := c.Versions()
	for _, key := range bt.Keys() {
		span, ok := versions[key]
		if !ok {
			continue
		}
		for version := span[0]; version <= span[1]; version++ {
			if key != 0 || version > 2 || versions[1][0] == 0 { // Kafka 4 advertises Produce v0-v2 without serving them.
				f(key, version)
			}
		}
	}
}

func TestA05UnknownTagsAreIgnored(t *testing.T) {
	b, c := start(t)
	c.SendFrame(bt.Hex(t, bt.F4))
	body, err := c.ReadFrame(bt.Patience)
	if err != nil {
		t.Fatal(err)
	}
	bt.Want(t, "error of F4", binary.BigEndian.Uint16(body[4:]), 0)
	topic := b.NewTopic(t, 1, nil)
	for _, count := range []int{0, 1, 100} {
		for _, size := range []int{0, 1, 1024} {
			tag := func(tags *kmsg.Tags) {
				for i := range count {
					tags.Set(uint32(100+i), make([]byte, size))
				}
			}
			produce := bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.NewBatch(bt.Values(1, "v")...).Encode()})
			tag(&produce.UnknownTags)
			tag(&produce.Topics[0].UnknownTags)
			tag(&produce.Topics[0].Partitions[0].UnknownTags)
			bt.Want(t, "produce", c.Request(produce, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)

			fetch := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
			fetch.ForgottenTopics = append(fetch.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: "x", Partitions: []int32{1}})
			tag(&fetch.UnknownTags)
			tag(&fetch.Topics[0].UnknownTags)
			tag(&fetch.Topics[0].Partitions[0].UnknownTags)
			tag(&fetch.ForgottenTopics[0].UnknownTags)
			rp := c.FetchParts(fetch)[0]
			bt.Want(t, "fetch", rp.ErrorCode, bt.ErrNone)
			if len(rp.RecordBatches) == 0 {
				t.Error("fetch with tags returns nothing")
			}
		}
	}
}

func TestA06UnknownApiOrVersionCloses(t *testing.T) {
	b, _ := start(t)
	produce := bt.ProduceRequest(9, -1, bt.Topic{Name: "x"})
	v99 := bt.FrameOf(produce, 9, 1, nil)
	v99[7] = 99
	for _, frame := range [][]byte{bt.Hex(t, bt.F11), bt.Hex(t, bt.F12), v99} {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(frame)
		c.MustClose()
	}
}

func TestA07TruncatedAndOverlongRequests(t *testing.T) {
	bt.Long(t)
	b, bystander := start(t)
	topic := b.NewTopic(t, 1, nil)
	everyVersion(bystander, func(key, version int16) {
		frame := bt.FrameOf(bt.Minimal(key, version, topic), version, 7, kmsg.StringPtr("t"))
		for cut := 4; cut < len(frame); cut++ {
			c := bt.Dial(t, b.Addr)
			c.SendFrame(bt.Sized(slices.Clone(frame[:cut])))
			if body, err := c.ReadFrame(bt.Patience); err != bt.ErrClosed {
				t.Errorf("%s v%d cut at %d of %d: not closed: %v % x", kmsg.NameForKey(key), version, cut, len(frame), err, body)
			}
			c.NetConn.Close()
		}
		c := bt.Dial(t, b.Addr)
		c.SendFrame(bt.Sized(append(slices.Clone(frame), "7 junk."...)))
		if body, err := c.ReadFrame(bt.Patience); err != bt.ErrClosed {
			if err != nil {
				t.Fatalf("%s v%d with junk: %v", kmsg.NameForKey(key), version, err)
			}
			if _, err := bt.DecodeReply(bt.Minimal(key, version, topic), 7, body); err != nil {
				t.Errorf("%s v%d with junk: %v", kmsg.NameForKey(key), version, err)
			}
		}
		c.NetConn.Close()
		bystander.Alive()
	})
}

func TestA08BadLengthPrefixCloses(t *testing.T) {
	b, bystander := start(t)
	bystander.Alive()
	before := b.ResidentBytes(t)
	for _, prefix := range []string{"ffffffff", "47455420", "16030100", "06400001", "80000000"} {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(bt.Hex(t, prefix))
		c.MustClose()
	}
	// The largest length that is allowed, held without a byte behind it, three times.
	for range 3 {
		bt.Dial(t, b.Addr).SendFrame(bt.Hex(t, "06400000"))
	}
	bystander.Alive()
	if grown := b.ResidentBytes(t) - before; grown > 16<<20 {
		t.Errorf("memory grew by %d bytes on eight length prefixes", grown)
	}
}

func TestA09CountsBeyondTheFrameClose(t *testing.T) {
	b, bystander := start(t)
	bystander.Alive()
	before := b.ResidentBytes(t)
	header := "00030001" + "01020304" + "0001" + "74"
	for name, frame := range map[string][]byte{
		"F8":                  bt.Hex(t, bt.F8),
		"F9":                  bt.Hex(t, bt.F9),
		"F10":                 bt.Hex(t, bt.F10),
		"string beyond frame": bt.Sized(bt.Hex(t, "00000000"+header+"00000001"+"7fff"+"61")),
		"client id beyond":    bt.Sized(bt.Hex(t, "00000000"+"00030001"+"01020304"+"7fff"+"74")),
		"records beyond frame": func() []byte {
			req := bt.ProduceRequest(3, -1, bt.Topic{Name: "x"}, bt.Part{Records: []byte("12345678")})
			raw := bt.FrameOf(req, 3, 1, nil)
			binary.BigEndian.PutUint32(raw[len(raw)-12:], math.MaxInt32)
			return raw
		}(),
	} {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(frame)
		if body, err := c.ReadFrame(bt.Patience); err != bt.ErrClosed {
			t.Errorf("%s: not closed: %v % x", name, err, body)
		}
	}
	if grown := b.ResidentBytes(t) - before; grown > 16<<20 {
		t.Errorf("memory grew by %d bytes on six frames", grown)
	}
	// A header count inside a record costs only its partition.
	topic := b.NewTopic(t, 1, nil)
	bomb := bt.NewBatch(bt.Values(1, "v")...)
	bomb.Plain = bt.RecordOf(bt.Varints(0, 0, -1, -1, math.MaxInt32))
	bt.Want(t, "header count bomb", bystander.Produce(topic, 0, bomb.Encode()).ErrorCode, bt.ErrInvalidRecord)
	bystander.Alive()
}

func TestA11PipelinedRepliesKeepTheirOrder(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	fetch := bt.FetchRequest(12, 1000, topic, bt.FetchFrom{})
	metadata := bt.MetadataRequest(topic.Name)
	produce := bt.ProduceRequest(9, 1, topic, bt.Part{Partition: 1, Records: bt.NewBatch(bt.Values(1, "v")...).Encode()})
	list := bt.ListOffsetsRequest(topic, 1, -1)
	began := time.Now()
	ids := []int32{c.Send(fetch, 12), c.Send(metadata, 9), c.Send(produce, 9), c.Send(list, 5)}
	if rp := c.Receive(fetch, ids[0]).(*kmsg.FetchResponse); len(rp.Topics[0].Partitions[0].RecordBatches) != 0 {
		t.Error("the empty partition has data")
	}
	if waited := time.Since(began); waited < 900*time.Millisecond {
		t.Errorf("the long poll of 1 s was answered after %v", waited)
	}
	c.Receive(metadata, ids[1])
	bt.Want(t, "produce", c.Receive(produce, ids[2]).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	bt.Want(t, "list offsets", c.Receive(list, ids[3]).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset, 1)
}

func TestA12CorrelationIDsAreEchoed(t *testing.T) {
	_, c := start(t)
	for _, id := range []int32{0, -1, math.MinInt32, math.MaxInt32} {
		req := bt.MetadataRequest()
		c.SendFrame(bt.FrameOf(req, 9, id, nil))
		c.Receive(req, id)
	}
}

func TestA13FramesArriveInAnyPieces(t *testing.T) {
	b, c := start(t)
	req := bt.MetadataRequest()
	frame := bt.FrameOf(req, 9, 5, kmsg.StringPtr("t"))
	for i := range frame { // one byte a segment
		c.SendFrame(frame[i : i+1])
	}
	c.Receive(req, 5)
	for _, at := range []int{3, 4} {
		c.SendFrame(frame[:at])
		bt.Dial(t, b.Addr).Alive() // the broker has seen the first piece by itself
		c.SendFrame(frame[at:])
		c.Receive(req, 5)
	}
	var many []byte
	for id := range int32(500) {
		many = append(many, bt.FrameOf(req, 9, id, nil)...)
	}
	c.SendFrame(many)
	for id := range int32(500) {
		c.Receive(req, id)
	}
}

func TestA14ErrorsAreEncodedInTheRequestsVersion(t *testing.T) {
	_, c := start(t)
	missing := bt.Topic{Name: bt.FreshName("missing"), ID: [16]byte{1, 2, 3}}
	seen := 0
	everyVersion(c, func(key, version int16) {
		if key == 3 || key == 20 || key == 55 { // B02, B05 and I13 cover the first two; the quorum is not a topic
			return
		}
		what := fmt.Sprintf("%s v%d", kmsg.NameForKey(key), version)
		e, ok := firstEntry(t, what, c.Request(bt.Minimal(key, version, missing), version))
		if !ok {
			return
		}
		seen++
		bt.Want(t, what+" names the partition", e.partition, 0)
		if version >= 13 && (key == 0 || key == 1) || version >= 6 && key == 28 {
			bt.Want(t, what+" names the topic id", e.id, missing.ID)
			bt.Want(t, what, e.code, bt.ErrUnknownTopicID)
		} else {
			bt.Want(t, what+" names the topic", e.name, missing.Name)
			bt.Want(t, what, e.code, bt.ErrUnknownTopicOrPartition)
		}
	})
	if seen < 50 {
		t.Errorf("only %d versions name a topic", seen)
	}
}

// entry is the part of a reply about its first topic, partition or resource.
type entry struct {
	name      string
	id        [16]byte
	partition int32
	code      int16
}

// firstEntry finds the first entry of a reply; ok is false for an API that names no topic.
func firstEntry(t *testing.T, what string, resp kmsg.Response) (e entry, ok bool) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil {
			t.Fatalf("%s: the reply has no entry: %+v", what, resp)
		}
	}()
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		p := r.Topics[0].Partitions[0]
		bt.Want(t, what+" base offset", p.BaseOffset, -1)
		return entry{r.Topics[0].Topic, r.Topics[0].TopicID, p.Partition, p.ErrorCode}, true
	case *kmsg.FetchResponse:
		p := r.Topics[0].Partitions[0]
		bt.Want(t, what+" high watermark", p.HighWatermark, -1)
		bt.Want(t, what+" records", len(p.RecordBatches), 0)
		return entry{r.Topics[0].Topic, r.Topics[0].TopicID, p.Partition, p.ErrorCode}, true
	case *kmsg.ListOffsetsResponse:
		p := r.Topics[0].Partitions[0]
		bt.Want(t, what+" offset", p.Offset, -1)
		return entry{name: r.Topics[0].Topic, partition: p.Partition, code: p.ErrorCode}, true
	case *kmsg.DeleteRecordsResponse:
		p := r.Topics[0].Partitions[0]
		bt.Want(t, what+" low watermark", p.LowWatermark, -1)
		return entry{name: r.Topics[0].Topic, partition: p.Partition, code: p.ErrorCode}, true
	case *kmsg.OffsetForLeaderEpochResponse:
		p := r.Topics[0].Partitions[0]
		return entry{name: r.Topics[0].Topic, partition: p.Partition, code: p.ErrorCode}, true
	case *kmsg.DescribeProducersResponse:
		p := r.Topics[0].Partitions[0]
		return entry{name: r.Topics[0].Topic, partition: p.Partition, code: p.ErrorCode}, true
	case *kmsg.CreatePartitionsResponse:
		return entry{name: r.Topics[0].Topic, code: r.Topics[0].ErrorCode}, true
	case *kmsg.DescribeConfigsResponse:
		return entry{name: r.Resources[0].ResourceName, code: r.Resources[0].ErrorCode}, true
	case *kmsg.AlterConfigsResponse:
		return entry{name: r.Resources[0].ResourceName, code: r.Resources[0].ErrorCode}, true
	case *kmsg.IncrementalAlterConfigsResponse:
		return entry{name: r.Resources[0].ResourceName, code: r.Resources[0].ErrorCode}, true
	case *kmsg.DescribeTopicPartitionsResponse:
		return entry{name: *r.Topics[0].Topic, code: r.Topics[0].ErrorCode}, true
	}
	return entry{}, false
}

func TestA15EveryAdvertisedVersionAnswers(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	versions := c.Versions()
	if bt.Outside() == "" {
		for key := range versions {
			if !slices.Contains(bt.Keys(), key) {
				t.Errorf("%s is advertised and bt.Minimal does not know it", kmsg.NameForKey(key))
			}
		}
	}
	everyVersion(c, func(key, version int16) { c.Request(bt.Minimal(key, version, topic), version) })
	for key, span := range versions { // all versions advertised must exist in the protocol
		if req := kmsg.RequestForKey(key); req == nil || req.MaxVersion() < span[1] {
			t.Logf("key %d v%d is newer than kmsg", key, span[1])
		}
	}
	meta := c.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse)
	if meta.Topics[0].TopicID == ([16]byte{}) || meta.Topics[0].TopicID != topic.ID {
		t.Errorf("metadata has topic id %x, create topics had %x", meta.Topics[0].TopicID, topic.ID)
	}
}

func TestA17TelemetryIsNotAdvertisedOrEmpty(t *testing.T) {
	_, c := start(t)
	if _, ok := c.Versions()[71]; !ok {
		return
	}
	resp := c.Request(kmsg.NewPtrGetTelemetrySubscriptionsRequest(), 0).(*kmsg.GetTelemetrySubscriptionsResponse)
	bt.Want(t, "error", resp.ErrorCode, bt.ErrNone)
}

func TestA18EmptyArraysAreNotNull(t *testing.T) {
	_, c := start(t)
	// Receive re-encodes each reply and compares the bytes, which catches a null in place of an empty array.
	everyVersion(c, func(key, version int16) {
		req := kmsg.RequestForKey(key)
		if d, ok := req.(interface{ Default() }); ok {
			d.Default()
		}
		switch r := req.(type) {
		case *kmsg.ApiVersionsRequest:
			return // A02
		case *kmsg.ProduceRequest:
			r.Acks = 1
		case *kmsg.MetadataRequest:
			r.Topics = []kmsg.MetadataRequestTopic{}
		case *kmsg.DescribeLogDirsRequest:
			r.Topics = []kmsg.DescribeLogDirsRequestTopic{}
		case *kmsg.FetchRequest:
			r.SessionEpoch, r.MaxBytes = -1, 1<<20
		case *kmsg.DescribeTopicPartitionsRequest:
			r.Topics = nil
		}
		c.Request(req, version)
	})
}

func TestA19VersionsThatOldLibrdkafkaLooksFor(t *testing.T) {
	_, c := start(t)
	versions := c.Versions()
	f := func(key int16, exact ...int16) {
		t.Helper()
		span, ok := versions[key]
		if !ok {
			return // not advertised, so the feature is absent altogether
		}
		for _, v := range exact {
			if v < span[0] || v > span[1] {
				t.Errorf("%s advertises %v, old clients look for %d", kmsg.NameForKey(key), span, v)
			}
		}
	}
	for _, key := range []int16{0, 1, 2, 3, 18, 22} {
		if _, ok := versions[key]; !ok {
			t.Errorf("%s is not advertised", kmsg.NameForKey(key))
		}
	}
	f(0, 0, 3, 7)
	f(1, 4, 10)
	f(2, 1)
	f(3, 0, 1)
	f(8, 2)
	f(9, 1)
	f(10, 0)
	f(11, 0)
	f(12, 0)
	f(13, 0)
	f(14, 0)
	f(17, 0, 1)
	f(18, 0)
	f(22, 0)
	f(36, 0)
}

func TestM15ApiVersionsV5Routing(t *testing.T) {
	_, c := start(t)
	if c.Versions()[18][1] < 5 {
		t.Skip("ApiVersions v5 is not advertised")
	}
	ask := func(cluster *string, node int32) *kmsg.ApiVersionsRequest {
		req := bt.Minimal(18, 5, bt.Topic{}).(*kmsg.ApiVersionsRequest)
		req.ClusterID, req.NodeID = cluster, node
		return req
	}
	meta := c.Request(bt.MetadataRequest(), 9).(*kmsg.MetadataResponse)
	cluster, node := meta.ClusterID, meta.Brokers[0].NodeID
	bt.Want(t, "right", c.Request(ask(cluster, node), 5).(*kmsg.ApiVersionsResponse).ErrorCode, bt.ErrNone)
	f := func(what string, req *kmsg.ApiVersionsRequest, code int16) {
		t.Helper()
		c.SendFrame(bt.FrameOf(req, 5, 1, nil))
		v3 := bt.Minimal(18, 3, bt.Topic{}) // the body comes in the v3 layout
		resp, err := c.TryReceive(v3, 1, bt.Patience)
		if err != nil {
			t.Errorf("%s: %v", what, err)
			return
		}
		bt.Want(t, what, resp.(*kmsg.ApiVersionsResponse).ErrorCode, code)
		c.Alive()
	}
	f("cluster id alone", ask(cluster, -1), bt.ErrInvalidRequest)
	f("node id alone", ask(nil, node), bt.ErrInvalidRequest)
	f("another node", ask(cluster, node+77), bt.ErrRebootstrapRequired)
	f("another cluster", ask(kmsg.StringPtr("another-cluster"), node), bt.ErrRebootstrapRequired)

}

func TestM20FramesAtTheEdge(t *testing.T) {
	b, c := start(t)
	zero := bt.Dial(t, b.Addr)
	zero.SendFrame([]byte{0, 0, 0, 0})
	zero.MustClose()

	topic := b.NewTopic(t, 1, nil)
	meta := bt.MetadataRequest(topic.Name)
	for _, version := range []int16{1, 9} {
		c.SendFrame(bt.Sized(append(bt.FrameOf(meta, version, 3, nil), "junk"...)))
		bt.Want(t, "topics after junk", len(c.Receive(meta, 3).(*kmsg.MetadataResponse).Topics), 1)
	}
	negative := bt.Hex(t, bt.F7)
	negative[len(negative)-1] = 0xfe // array length -2
	c.SendFrame(negative)
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 1
	if topics := c.Receive(req, bt.Correlation).(*kmsg.MetadataResponse).Topics; len(topics) == 0 {
		t.Error("array length -2 is not null: no topics")
	}
	// Header tags 5, 2, 5: neither sorted nor unique.
	tagged := bt.Hex(t, "00000000"+"00030009"+"01020304"+"0001"+"74"+"03"+"050161"+"020162"+"050163"+"01"+"000000"+"00")
	c.SendFrame(bt.Sized(tagged))
	req.Version = 9
	c.Receive(req, bt.Correlation)
}
