package kafka

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"millrace/kafka/call"
	"millrace/kafka/errcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func metadataOf(create bool, names ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = create
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req
}

func (h *handlerTest) metadata(version int16, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	h.Helper()
	return ask[*kmsg.MetadataResponse](h, version, req)
}

// summary formats the topics of a response for comparison: name, code and number of partitions.
func summary(resp *kmsg.MetadataResponse) string {
	var b strings.Builder
	for _, t := range resp.Topics {
		fmt.Fprintf(&b, "%s/%s/%d ", textOf(t.Topic), errcode.Name(t.ErrorCode), len(t.Partitions))
	}
	return strings.TrimSpace(b.String())
}

func TestB01NullAndEmptyLists(t *testing.T) {
	h := newHandlerTest(t)
	h.create("a", 1)
	h.create("b", 2)
	f := func(version int16, req *kmsg.MetadataRequest, want string) {
		t.Helper()
		equal(h, fmt.Sprint("v", version), summary(h.metadata(version, req)), want)
	}
	f(0, metadataOf(true), "a/0/1 b/0/2")
	f(1, metadataOf(true), "")
	all := kmsg.NewPtrMetadataRequest()
	f(1, all, "a/0/1 b/0/2")
	f(13, all, "a/0/1 b/0/2")
	f(13, metadataOf(true), "")
}

func TestB02UnknownTopicIsNotCreated(t *testing.T) {
	h := newHandlerTest(t)
	h.create("good", 1)
	equal(h, "v4", summary(h.metadata(4, metadataOf(false, "good", "none", "good"))), "good/0/1 none/UNKNOWN_TOPIC_OR_PARTITION/0") // B06, M08
	equal(h, "topics", h.s.node.Image().TopicCount(), 1)
	off := newHandlerTest(t, "auto.create.topics.enable", "false")
	equal(off, "v1 with the setting off", summary(off.metadata(1, metadataOf(true, "none"))), "none/UNKNOWN_TOPIC_OR_PARTITION/0")
}

func TestB03AutoCreationByManyAtOnce(t *testing.T) {
	h := newHandlerTest(t, "num.partitions", "3")
	var wg sync.WaitGroup
	answers := make([]string, 50)
	for i := range answers {
		wg.Go(func() {
			resp := h.metadata(12, metadataOf(true, "new"))
			answers[i] = fmt.Sprintf("%s %x", summary(resp), resp.Topics[0].TopicID)
		})
	}
	wg.Wait()
	for _, a := range answers {
		equal(h, "answer", a, answers[0])
	}
	equal(h, "answer", strings.HasPrefix(answers[0], "new/0/3"), true)
	equal(h, "old version", summary(h.metadata(0, metadataOf(false, "old"))), "old/0/3")
}

func TestB03AutoCreationThatFailsIsRetriable(t *testing.T) {
	h := newHandlerTest(t)
	h.apply.err = errors.New("no quorum")
	equal(h, "answer", summary(h.metadata(12, metadataOf(true, "new"))), "new/LEADER_NOT_AVAILABLE/0")
}

func TestAutoCreationIsBounded(t *testing.T) {
	h := newHandlerTest(t)
	var names []string
	for i := range autoCreateMax + 5 {
		names = append(names, fmt.Sprintf("t%d", i))
	}
	resp := h.metadata(12, metadataOf(true, names...))
	equal(h, "topics", h.s.node.Image().TopicCount(), autoCreateMax)
	equal(h, "answers", len(resp.Topics), len(names))
	equal(h, "code beyond the bound", resp.Topics[autoCreateMax].ErrorCode, errcode.LeaderNotAvailable)
}

func TestB04IllegalNames(t *testing.T) {
	h := newHandlerTest(t)
	for _, name := range []string{"", ".", "..", strings.Repeat("x", 250), "a b", "ü", "a/b"} {
		for _, create := range []bool{true, false} {
			equal(h, name, summary(h.metadata(12, metadataOf(create, name))), name+"/INVALID_TOPIC_EXCEPTION/0")
		}
	}
	equal(h, "249", h.metadata(12, metadataOf(true, strings.Repeat("x", 249))).Topics[0].ErrorCode, errcode.None)
}

func TestB05ByTopicID(t *testing.T) {
	h := newHandlerTest(t)
	id := h.create("a", 1)
	h.create("b", 1)
	byID := func(ids ...[16]byte) *kmsg.MetadataRequest {
		req := metadataOf(false)
		for _, id := range ids {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: id})
		}
		return req
	}
	known := h.metadata(12, byID(id, id))
	equal(h, "known", summary(known), "a/0/1")
	equal(h, "id", known.Topics[0].TopicID, id)
	unknown := h.metadata(12, byID([16]byte{9}))
	equal(h, "unknown", summary(unknown), "(null)/UNKNOWN_TOPIC_ID/0")
	equal(h, "unknown id", unknown.Topics[0].TopicID, [16]byte{9})
	for _, version := range []int16{10, 11} {
		req := byID([16]byte{}, id)
		req.Topics = append(req.Topics, metadataOf(false, "b").Topics...)
		equal(h, "old version", summary(h.metadata(version, req)), "/INVALID_REQUEST/0 /INVALID_REQUEST/0 b/0/1")
	}
}

// In versions without topic IDs, a topic that is named many times costs no extra memory.
func TestMetadataByIDInOldVersions(t *testing.T) {
	h := newHandlerTest(t)
	req, id := metadataOf(false), h.create("a", 500)
	for range 1000 {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: id, Topic: new(string)})
	}
	for _, version := range []int16{10, 11} {
		req.SetVersion(version)
		if b, room := h.encodedMetadata(version, req.AppendTo(nil)); room > 1<<20 {
			t.Errorf("v%d: %d bytes for an answer of %d", version, room, len(b))
		}
	}
}

// In-process requests do not starve clients.
func TestManyPartitionsDescribedToThisProcess(t *testing.T) {
	h := newHandlerTest(t)
	h.create("a", widePartitionsMin)
	if resp, err := h.s.DoAs(t.Context(), nil, kmsg.NewPtrMetadataRequest()); err != nil || resp == nil {
		t.Fatal(resp, err)
	}
	equal(h, "partitions that are being described", h.s.wide.used, 0)
}

func TestM07NamesBesideIDs(t *testing.T) {
	h := newHandlerTest(t)
	id := h.create("a", 1)
	h.create("b", 1)
	other := "b"
	f := func(want string, topics ...kmsg.MetadataRequestTopic) {
		t.Helper()
		req := metadataOf(false)
		req.Topics = topics
		equal(h, "answer", summary(h.metadata(12, req)), want)
	}
	f("a/0/1", kmsg.MetadataRequestTopic{TopicID: id}, kmsg.MetadataRequestTopic{Topic: &other})
	f("a/0/1", kmsg.MetadataRequestTopic{TopicID: id, Topic: &other})
	f("/INVALID_REQUEST/0 b/0/1", kmsg.MetadataRequestTopic{}, kmsg.MetadataRequestTopic{Topic: &other})
}

func TestB08AddressOfTheListener(t *testing.T) {
	h := newHandlerTest(t)
	for listener, host := range map[string]string{"IN": "inside", "OUT": "outside"} {
		h.listener = listener
		b := h.metadata(12, metadataOf(false)).Brokers[0]
		equal(h, listener, b.Host, host)
		equal(h, "rack", textOf(b.Rack), "r1")
		equal(h, "node", b.NodeID, testNode)
		c := ask[*kmsg.DescribeClusterResponse](h, 2, kmsg.NewPtrDescribeClusterRequest())
		equal(h, listener, c.Brokers[0].Host, host)
	}
}

func TestMetadataAuthorizedOperations(t *testing.T) {
	h := newHandlerTest(t)
	h.create("a", 1)
	req := metadataOf(false, "a")
	resp := h.metadata(8, req)
	equal(h, "cluster, not asked", resp.AuthorizedOperations, notAsked)
	equal(h, "topic, not asked", resp.Topics[0].AuthorizedOperations, notAsked)
	req.IncludeClusterAuthorizedOperations, req.IncludeTopicAuthorizedOperations = true, true
	resp = h.metadata(8, req)
	equal(h, "cluster", resp.AuthorizedOperations, 8096)
	equal(h, "topic", resp.Topics[0].AuthorizedOperations, 3576)
}

// TestMetadataAnswersAsKmsgWritesThem checks that responses of every version are byte-identical after kmsg decodes and
// re-encodes them.
func TestMetadataAnswersAsKmsgWritesThem(t *testing.T) {
	h := newHandlerTest(t)
	id := h.create("a", 2)
	h.create("b", 1)
	all := kmsg.NewPtrMetadataRequest()
	byID := metadataOf(false)
	byID.Topics = append(byID.Topics, kmsg.MetadataRequestTopic{TopicID: id}, kmsg.MetadataRequestTopic{TopicID: [16]byte{1}},
		kmsg.MetadataRequestTopic{TopicID: id})
	byName := metadataOf(false, "a", "none", "a", "", strings.Repeat("x", 300), "none")
	byName.IncludeTopicAuthorizedOperations, byName.IncludeClusterAuthorizedOperations = true, true
	for _, req := range []*kmsg.MetadataRequest{all, byID, byName, metadataOf(false)} {
		for version := int16(0); version <= 13; version++ {
			if version < 10 && req == byID || version == 0 && req == all {
				continue
			}
			req.SetVersion(version)
			b, _ := h.encodedMetadata(version, req.AppendTo(nil))
			resp := req.ResponseKind()
			if err := resp.ReadFrom(b); err != nil {
				t.Fatalf("v%d: %v", version, err)
			}
			equal(h, fmt.Sprint("answer of v", version), fmt.Sprintf("%x", b), fmt.Sprintf("%x", resp.AppendTo(nil)))
		}
	}
}

// A request with many names does not allocate per name.
func TestMetadataOfManyNames(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	h := newHandlerTest(t)
	const count = 50_000
	var names []string
	for i := range count {
		names = append(names, fmt.Sprint("name-", i), fmt.Sprint("name-", i/2))
	}
	req := metadataOf(false, names...)
	req.SetVersion(12)
	frame := req.AppendTo(nil)
	var bytes int
	allocations := testing.AllocsPerRun(3, func() {
		b, _ := h.encodedMetadata(12, frame)
		bytes = len(b)
	})
	if allocations > 100 || bytes < count*30 {
		t.Errorf("%v allocations, %d bytes", allocations, bytes)
	}
	equal(h, "answers", len(h.metadata(12, req).Topics), count)
}

// BenchmarkMetadataNames parses a request with half a million names, either all equal or all distinct.
func BenchmarkMetadataNames(b *testing.B) {
	const count = 500_000
	f := func(what string, nameOf func(i int) string) {
		names := make([]string, count)
		for i := range names {
			names[i] = nameOf(i)
		}
		req := metadataOf(false, names...)
		req.SetVersion(1)
		frame := req.AppendTo(nil)
		b.Run(what, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				asked, _ := parseMetadata(1, frame)
				asked.each(func(*askedTopic) bool { return true })
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/count, "ns/name")
		})
	}
	f("same", func(int) string { return "a" })
	f("distinct", func(i int) string { return fmt.Sprint("name", i) })
}

// encodedMetadata returns the encoded response and the buffer size that was reserved for it.
func (h *handlerTest) encodedMetadata(version int16, frame []byte) (b []byte, room int) {
	t := &localTransport{wide: &h.s.wide}
	r := &call.Request{Ctx: h.Context(), Version: version, Listener: h.listener, Body: h.s.table[3].newBody(version), Transport: t}
	if err := r.Body.ReadFrom(frame); err != nil {
		h.Fatal(err)
	}
	resp := h.s.metadata(r)
	defer h.s.wide.release(t.reserved)
	resp.SetVersion(version)
	return resp.AppendTo(make([]byte, 0, r.ReplyBytes)), r.ReplyBytes
}
