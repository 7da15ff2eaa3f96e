package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/node/auth"
)

// limitQuotas changes quotas of an entity, "user=u client-id=*" where * is the default; "KEY=" removes one. It returns the code.
func (h *handlerTest) limitQuotas(validateOnly bool, entity string, quotas ...string) int16 {
	h.Helper()
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for _, part := range strings.Fields(entity) {
		p := kmsg.NewAlterClientQuotasRequestEntryEntity()
		kind, name, _ := strings.Cut(part, "=")
		p.Type = kind
		if name != "*" {
			p.Name = &name
		}
		entry.Entity = append(entry.Entity, p)
	}
	for _, q := range quotas {
		op := kmsg.NewAlterClientQuotasRequestEntryOp()
		key, value, _ := strings.Cut(q, "=")
		op.Key, op.Remove = key, value == ""
		if value != "" {
			fmt.Sscan(value, &op.Value)
		}
		entry.Ops = append(entry.Ops, op)
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries, req.ValidateOnly = append(req.Entries, entry), validateOnly
	out := ask[*kmsg.AlterClientQuotasResponse](h, 1, req).Entries[0]
	if len(out.Entity) != len(entry.Entity) || (out.ErrorCode == 0) != (out.ErrorMessage == nil) {
		h.Errorf("answer %+v", out)
	}
	return out.ErrorCode
}

// quotas lists the quotas that a filter finds, "user=u client-id=* ip" where a part without = is any.
func (h *handlerTest) quotas(strict bool, filter string) string {
	h.Helper()
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = strict
	for _, part := range strings.Fields(filter) {
		c := kmsg.NewDescribeClientQuotasRequestComponent()
		kind, name, named := strings.Cut(part, "=")
		c.EntityType, c.MatchType = kind, kmsg.QuotasMatchTypeAny
		if named {
			c.MatchType, c.Match = kmsg.QuotasMatchTypeExact, &name
		}
		if name == "*" {
			c.MatchType, c.Match = kmsg.QuotasMatchTypeDefault, nil
		}
		req.Components = append(req.Components, c)
	}
	return describedQuotasText(ask[*kmsg.DescribeClientQuotasResponse](h, 1, req))
}

func describedQuotasText(resp *kmsg.DescribeClientQuotasResponse) string {
	if resp.ErrorCode != 0 {
		return fmt.Sprint("code ", errcode.Name(resp.ErrorCode))
	}
	var list []string
	for _, e := range resp.Entries {
		var words []string
		for _, part := range e.Entity {
			name := "*"
			if part.Name != nil {
				name = *part.Name
			}
			words = append(words, part.Type+"="+name)
		}
		for _, v := range e.Values {
			words = append(words, fmt.Sprint(v.Key, ":", v.Value))
		}
		list = append(list, strings.Join(words, " "))
	}
	slices.Sort(list)
	return strings.Join(list, "; ")
}

func TestAlterClientQuotas(t *testing.T) {
	h := newHandlerTest(t)
	f := func(want int16, entity string, quotas ...string) {
		t.Helper()
		before := h.quotas(false, "")
		for _, validateOnly := range []bool{true, false} {
			equal(h, entity, h.limitQuotas(validateOnly, entity, quotas...), want)
			if validateOnly || want != 0 {
				equal(h, "quotas after "+entity, h.quotas(false, ""), before)
			}
		}
	}
	f(0, "user=u", "producer_byte_rate=100", "request_percentage=0.5", "nonsense=")
	f(0, "client-id=*", "consumer_byte_rate=7")
	f(0, "ip=10.0.0.1", "connection_creation_rate=3")
	equal(h, "quotas", h.quotas(false, ""),
		"client-id=* consumer_byte_rate:7; ip=10.0.0.1 connection_creation_rate:3; user=u producer_byte_rate:100 request_percentage:0.5")
	f(errcode.InvalidRequest, "", "producer_byte_rate=100")
	f(errcode.InvalidRequest, "group=g", "producer_byte_rate=100")
	f(errcode.InvalidRequest, "user=u user=u", "producer_byte_rate=100")
	f(errcode.InvalidRequest, "user=", "producer_byte_rate=100")
	f(errcode.InvalidRequest, "ip=localhost", "connection_creation_rate=3")
	f(errcode.InvalidRequest, "ip=10.0.0.1 user=u", "connection_creation_rate=3")
	f(errcode.InvalidRequest, "user=u", "connection_creation_rate=3")
	f(errcode.InvalidRequest, "ip=10.0.0.1", "producer_byte_rate=100")
	f(errcode.InvalidRequest, "user=u", "nonsense=1")
	f(errcode.InvalidRequest, "user=u", "consumer_byte_rate=1", "producer_byte_rate=0")
	f(errcode.InvalidRequest, "user=u", "producer_byte_rate=-1")
	f(errcode.InvalidRequest, "user=u", "producer_byte_rate=0.5")
	f(errcode.InvalidRequest, "user=u", "producer_byte_rate=NaN")
	f(errcode.InvalidRequest, "user=u", "producer_byte_rate=1", "producer_byte_rate=2")
	f(0, "user=u", "producer_byte_rate=", "request_percentage=")
	f(0, "user=nobody", "producer_byte_rate=")
	equal(h, "quotas", h.quotas(false, "user"), "")
}

func TestDescribeClientQuotas(t *testing.T) {
	h := newHandlerTest(t)
	for i, entity := range []string{"user=u", "user=*", "client-id=c", "user=u client-id=c", "user=u client-id=*", "user=* client-id=*"} {
		h.limitQuotas(false, entity, fmt.Sprint("producer_byte_rate=", i+1))
	}
	h.limitQuotas(false, "ip=::1", "connection_creation_rate=7")
	f := func(strict bool, filter, want string) {
		t.Helper()
		var found []string
		for e := range strings.SplitSeq(h.quotas(strict, filter), "; ") {
			found = append(found, e[strings.LastIndexByte(e, ':')+1:])
		}
		slices.Sort(found)
		equal(h, fmt.Sprint(strict, " ", filter), strings.Join(found, " "), want)
	}
	f(false, "", "1 2 3 4 5 6 7")
	f(true, "", "")
	f(false, "user", "1 2 4 5 6")
	f(true, "user", "1 2")
	f(false, "user=u", "1 4 5")
	f(true, "user=u", "1")
	f(false, "user=*", "2 6")
	f(true, "user=*", "2")
	f(false, "client-id=c", "3 4")
	f(true, "client-id=c", "3")
	f(false, "client-id", "3 4 5 6")
	f(false, "user client-id", "4 5 6")
	f(true, "user=u client-id", "4 5")
	f(false, "user=u client-id=*", "5")
	f(false, "ip", "7")
	f(true, "ip=::1", "7")
	f(true, "ip=*", "")
	f(false, "user=nobody", "")
	f(false, "group", "code UNSUPPORTED_VERSION")
	f(false, "=", "code INVALID_REQUEST")
	f(false, "user user", "code INVALID_REQUEST")
	f(false, "user ip", "code INVALID_REQUEST")
	wrong := func(match kmsg.QuotasMatchType, name *string) {
		t.Helper()
		c := kmsg.NewDescribeClientQuotasRequestComponent()
		c.EntityType, c.MatchType, c.Match = "user", match, name
		req := kmsg.NewPtrDescribeClientQuotasRequest()
		req.Components = append(req.Components, c)
		equal(h, fmt.Sprint(match), describedQuotasText(ask[*kmsg.DescribeClientQuotasResponse](h, 0, req)), "code INVALID_REQUEST")
	}
	name := "u"
	wrong(kmsg.QuotasMatchTypeExact, nil)
	wrong(kmsg.QuotasMatchTypeDefault, &name)
	wrong(kmsg.QuotasMatchTypeAny, &name)
	wrong(3, nil)
}

// Topic changes beyond a client's quota are refused in the versions that support that error.
func TestControllerMutationRate(t *testing.T) {
	h := newHandlerTest(t, "controller.quota.window.num", "1")
	h.limitQuotas(false, "user=ANONYMOUS", "controller_mutation_rate=0.01") // The initial burst is less than one mutation.
	h.create("a", 3)
	client := func() *call.Request {
		return &call.Request{Ctx: t.Context(), Listener: "OUT", Quota: h.s.node.Quotas.Client(nil, auth.Anonymous, []byte("c"))}
	}
	f := func(req kmsg.Request, version, want int16, throttled bool, code func(kmsg.Response) int16) {
		t.Helper()
		r := client()
		req.SetVersion(version)
		r.Version, r.Body = version, req
		got := code(h.answer(h.s.table[req.Key()], r))
		equal(h, fmt.Sprintf("%T v%d", req, version), got, want)
		equal(h, fmt.Sprintf("%T v%d has to wait", req, version), r.Throttle.Wait > 0, throttled)
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topicToCreate("b", 2, 1))
	created := func(r kmsg.Response) int16 { return r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode }
	f(create, 7, 0, false, created)
	create.Topics[0].Topic = "c"
	f(create, 7, errcode.ThrottlingQuotaExceeded, true, created)
	f(create, 5, 0, true, created)
	create.ValidateOnly, create.Topics[0].Topic = true, "d" // counts as well
	f(create, 7, errcode.ThrottlingQuotaExceeded, true, created)
	more := kmsg.NewPtrCreatePartitionsRequest()
	more.Topics = append(more.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "a", Count: 4})
	added := func(r kmsg.Response) int16 { return r.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode }
	f(more, 3, errcode.ThrottlingQuotaExceeded, true, added)
	f(more, 2, 0, true, added)
	gone := kmsg.NewPtrDeleteTopicsRequest()
	gone.TopicNames = []string{"a"}
	deleted := func(r kmsg.Response) int16 { return r.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode }
	f(gone, 5, errcode.ThrottlingQuotaExceeded, true, deleted)
	f(gone, 4, 0, true, deleted)
	auto := kmsg.NewPtrMetadataRequest()
	auto.Topics, auto.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("auto")}}, true
	f(auto, 9, 0, true, func(r kmsg.Response) int16 { return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode })
	if h.s.node.Image().TopicByName([]byte("auto")) == nil {
		t.Error("a topic was not made")
	}
}

// A change that is refused for another reason does not count against the quota, so an oversized request does not block others.
func TestMutationsThatAreRefusedCountForNothing(t *testing.T) {
	h := newHandlerTest(t, "controller.quota.window.num", "1")
	h.limitQuotas(false, "user=ANONYMOUS", "controller_mutation_rate=1")
	h.create("a", 1)
	f := func(want int16, version int16, req kmsg.Request, code func(kmsg.Response) int16) {
		t.Helper()
		req.SetVersion(version)
		r := &call.Request{Ctx: t.Context(), Listener: "OUT", Quota: h.s.node.Quotas.Client(nil, auth.Anonymous, nil),
			Version: version, Body: req}
		equal(h, fmt.Sprintf("%T v%d", req, version), code(h.answer(h.s.table[req.Key()], r)), want)
		equal(h, fmt.Sprintf("wait after %T v%d", req, version), r.Throttle.Wait, 0)
	}
	create := func(want, version int16, partitions int32, replication int16) {
		t.Helper()
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = append(req.Topics, topicToCreate("b", partitions, replication))
		f(want, version, req, func(r kmsg.Response) int16 { return r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode })
	}
	grow := func(want, version int16, topic string, count int32) {
		t.Helper()
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: count})
		f(want, version, req, func(r kmsg.Response) int16 { return r.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode })
	}
	for _, version := range []int16{5, 7} {
		create(errcode.InvalidReplicationFactor, version, 1000, 3)
		create(errcode.OfOutcome(cluster.ErrTooManyPartitions), version, 2_000_000_000, 1)
	}
	for _, version := range []int16{2, 3} {
		grow(errcode.OfOutcome(cluster.ErrTooManyPartitions), version, "a", 2_000_000_000)
		grow(errcode.UnknownTopicOrPartition, version, "none", 5)
	}
	h.apply.mu.Lock()
	h.apply.err = meta.ErrShort
	h.apply.mu.Unlock()
	auto := metadataOf(true, "c", "d", "e")
	f(errcode.LeaderNotAvailable, 9, auto, func(r kmsg.Response) int16 { return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode })
	h.apply.mu.Lock()
	h.apply.err = nil
	h.apply.mu.Unlock()
	create(errcode.None, 7, 5, 1)
}
