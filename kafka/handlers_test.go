package kafka

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio"
	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/datadir"
	"millrace/node/partition"
	"millrace/perf"
)

// handlerTest is a server whose handlers are called without a network. Requests and responses are still encoded and decoded.
type handlerTest struct {
	*testing.T
	s        *Server
	apply    *applier
	listener string
}

// applier proposes to a state machine in the same process.
type applier struct {
	mu      sync.Mutex
	machine *cluster.Machine
	groups  *group.Store
	before  func() // runs before each command, where set
	err     error  // what Propose answers, where set
	term    atomic.Uint64
	waits   atomic.Pointer[error]
}

func (a *applier) Propose(_ context.Context, machine uint8, command []byte) ([]byte, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return nil, a.err
	}
	if f := a.before; f != nil {
		a.before = nil
		f()
	}
	if machine == 2 {
		return a.groups.Apply(command)
	}
	return a.machine.Apply(command)
}

const testNode = 1

func newHandlerTest(t *testing.T, settings ...string) *handlerTest {
	t.Helper()
	values := config.Settings{"node.id": {Value: "1", Origin: "test"}, "broker.rack": {Value: "r1", Origin: "test"}}
	for i := 0; i < len(settings); i += 2 {
		values[settings[i]] = config.Setting{Value: settings[i+1], Origin: "test"}
	}
	broker, err := config.ParseBroker(values)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	fs, err := diskio.Open(dir, diskio.Options{Backend: diskio.BackendPosix})
	if err != nil {
		t.Fatal(err)
	}
	var dirs datadir.Set
	dirs.Add(dir, fs)
	if err := dirs.Open(t.Context(), engine.Options{Pool: perf.NewPool(1 << 20), Cache: tailcache.New(8 << 20)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dirs.Close(); dirs.Release() })
	machine := cluster.NewMachine()
	apply := &applier{machine: machine, groups: group.NewStore()}
	client := cluster.NewClient(apply, 1, machine)
	endpoints := []cluster.Endpoint{{Listener: "IN", Host: "inside", Port: 1}, {Listener: "OUT", Host: "outside", Port: 2}}
	host := node.New(node.Options{Config: broker, Advertised: endpoints, Dirs: &dirs, Cluster: machine,
		Controller: client, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(host.Close)
	if err := client.RaiseToFloor(t.Context(), config.KeepNever); err != nil {
		t.Fatal(err)
	}
	if _, err := client.RegisterBroker(t.Context(),
		cluster.RegisterBroker{ClusterID: "abcdefghijklmnopqrstuv", NodeID: testNode, Time: time.Now(),
			Endpoints: endpoints}); err != nil {
		t.Fatal(err)
	}
	partitions := partition.Start(partition.Options{Node: host})
	t.Cleanup(partitions.Close)
	s, err := New(Options{Node: host, Partitions: partitions, Loops: 1, Proposer: apply, Groups: apply.groups,
		GroupCode: 2, Pool: perf.NewPool(1 << 20)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return &handlerTest{T: t, s: s, apply: apply, listener: "OUT"}
}

// Waiting implements Proposer.
func (a *applier) Waiting() error {
	if err := a.waits.Load(); err != nil {
		return *err
	}
	return nil
}

// When the disk is full, requests do not wait for a commit that is in flight but are refused. If the commit is applied after
// all, the coordinator sees it.
func TestCommitsWhileTheLogWaits(t *testing.T) {
	h := newHandlerTest(t)
	h.create("t", 1)
	commit := func(offset int64) int16 {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Generation = "g", -1
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset = offset
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
		return ask[*kmsg.OffsetCommitResponse](h, 8, req).Topics[0].Partitions[0].ErrorCode
	}
	equal(h, "a commit", commit(1), errcode.None)
	full := make(chan struct{})
	short := meta.ErrShort
	h.apply.mu.Lock()
	h.apply.before = func() { <-full }
	h.apply.mu.Unlock()
	h.apply.waits.Store(&short)
	for range 2 {
		equal(h, "a commit on a full disk", commit(2), errcode.NotCoordinator)
	}
	h.apply.waits.Store(nil)
	close(full)
	for code, deadline := errcode.NotCoordinator, time.Now().Add(2*time.Minute); code != errcode.None; code = commit(3) {
		if code != errcode.NotCoordinator || time.Now().After(deadline) {
			t.Fatalf("a commit when there is room: code %d", code)
		}
	}
	committed := h.apply.groups.Offsets("g")
	if len(committed) != 1 || committed[0].Offset.Offset != 3 {
		t.Errorf("committed: %+v", committed)
	}
}

// ask sends a request in one version. nil means that the connection would be closed.
func (h *handlerTest) ask(version int16, req kmsg.Request) kmsg.Response {
	h.Helper()
	req.SetVersion(version)
	body := req.AppendTo(nil)
	a := h.s.table[req.Key()]
	if a == nil || version < a.min || version > a.max {
		h.Fatalf("key %d v%d is not advertised", req.Key(), version)
	}
	if _, err := a.estimate(version, body); err != nil {
		h.Fatalf("%s v%d: %v", a.name, version, err)
	}
	decoded, err := decode(a.key, version, body)
	if err != nil {
		h.Fatal(err)
	}
	resp := h.answer(a, &call.Request{Ctx: h.Context(), Version: version, Listener: h.listener, Body: decoded})
	if resp == nil {
		return nil
	}
	if resp.GetVersion() != version || resp.Key() != a.key {
		h.Fatalf("%s v%d was answered in v%d", a.name, version, resp.GetVersion())
	}
	out := req.ResponseKind()
	if err := out.ReadFrom(resp.AppendTo(nil)); err != nil {
		h.Fatalf("%s v%d: answer cannot be read: %v", a.name, version, err)
	}
	return out
}

// answer lets a handler answer. One that waits for the coordinator is awaited; a Join may wait for its group.
func (h *handlerTest) answer(a *api, r *call.Request) kmsg.Response {
	h.Helper()
	resp, err := h.s.doLocally(a, r)
	if err != nil {
		h.Fatalf("%s v%d: %v", a.name, r.Version, err)
	}
	return resp
}

// ask answers with the response type of the request.
func ask[R kmsg.Response](h *handlerTest, version int16, req kmsg.Request) R {
	h.Helper()
	resp, ok := h.ask(version, req).(R)
	if !ok {
		h.Fatalf("key %d v%d: no answer", req.Key(), version)
	}
	return resp
}

// equal fails the test unless got is want.
func equal[T comparable](h *handlerTest, what string, got, want T) {
	h.Helper()
	if got != want {
		h.Errorf("%s: %v, want %v", what, got, want)
	}
}

// create makes a topic and returns its id.
func (h *handlerTest) create(name string, partitions int32, configs ...string) [16]byte {
	h.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topicToCreate(name, partitions, 1, configs...))
	resp := ask[*kmsg.CreateTopicsResponse](h, 7, req)
	if resp.Topics[0].ErrorCode != 0 {
		h.Fatalf("create %s: %d %s", name, resp.Topics[0].ErrorCode, *resp.Topics[0].ErrorMessage)
	}
	return resp.Topics[0].TopicID
}

func topicToCreate(name string, partitions int32, factor int16, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, factor
	for i := 0; i < len(configs); i += 2 {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name = configs[i]
		if configs[i+1] != "NULL" {
			c.Value = &configs[i+1]
		}
		t.Configs = append(t.Configs, c)
	}
	return t
}

func textOf(s *string) string {
	if s == nil {
		return "(null)"
	}
	return *s
}

// A15: every advertised API answers a minimal request in each of its versions, and the answer decodes.
func TestA15EveryVersionIsAnswered(t *testing.T) {
	h := newHandlerTest(t)
	for _, a := range h.s.workerAPIs() {
		for v := a.min; v <= a.max; v++ {
			req := kmsg.RequestForKey(a.key)
			if r, ok := req.(*kmsg.ApiVersionsRequest); ok {
				r.Default()
				r.ClientSoftwareName, r.ClientSoftwareVersion = "test", "1"
			}
			h.ask(v, req)
		}
	}
}

// The handler answers any request within its memory estimate, whatever numbers and lists it holds.
func TestHandlersTakeAnyRequest(t *testing.T) {
	h := newHandlerTest(t)
	h.create("known", 3)
	f := newFiller(t)
	names := []string{"known", "known", "", "1", "a b", "x"}
	f.name = func() string { return names[f.rnd.IntN(len(names))] }
	for _, a := range h.s.workerAPIs() {
		for v := a.min; v <= a.max; v++ {
			for range 40 {
				body := f.body(a.key, v)
				req, err := decode(a.key, v, body)
				if err != nil {
					t.Fatal(err)
				}
				if m, ok := req.(*kmsg.CreateTopicsRequest); ok {
					m.ValidateOnly = m.ValidateOnly || len(h.s.node.Image().Brokers()) == 0 || h.s.node.Image().TopicCount() > 100
				}
				resp := h.answer(&a, &call.Request{Ctx: t.Context(), Version: v, Listener: "IN", Body: req})
				if resp == nil {
					continue
				}
				if err := req.ResponseKind().ReadFrom(resp.AppendTo(nil)); err != nil {
					t.Fatalf("%s v%d: answer to % x cannot be read: %v", a.name, v, body, err)
				}
			}
		}
	}
}
