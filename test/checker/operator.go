package checker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Operator uses the APIs that the other workloads leave out, in any version. It runs one errand after another, each on topics,
// groups or users of its own, so every answer has one correct value. An errand is abandoned at the first request whose outcome is
// in doubt. What a finished errand has left behind must be there in the end, at every node.
type Operator struct {
	*Workload
	errands  []errand
	versions map[int16]kmsg.ApiVersionsResponseApiKey
	lasting  []func(*visit)
	finished map[string]bool
	// brokersInDoubt is set once a change of a broker's configs may still take effect, since those have no fresh names.
	brokersInDoubt bool
}

type errand struct {
	name string
	run  func(*visit)
}

// visit is one run of an errand.
type visit struct {
	*Operator
	errand, name string // The name is fresh, for whatever the errand creates.
	c            *caller
	callers      []*caller
	leader       *caller // of the partition that the visit produces to
	began        time.Time
}

// abandoned is the panic that ends a visit early.
type abandoned struct{}

// visitMax is shorter than any session, lock or transaction of an errand.
const visitMax = 25 * time.Second

func StartOperator(l *lab.Lab) *Operator {
	o := &Operator{Workload: NewWorkload(l, 1, nil), versions: map[int16]kmsg.ApiVersionsResponseApiKey{}, finished: map[string]bool{}}
	o.errands = []errand{
		{"topics", (*visit).manageTopic}, {"topic configs", (*visit).configureTopic}, {"broker configs", (*visit).configureBrokers},
		{"quotas", (*visit).manageQuotas}, {"users", (*visit).manageUser}, {"cluster", (*visit).describeCluster},
		{"classic group", (*visit).runClassicGroup}, {"consumer group", (*visit).runConsumerGroup}, {"migration", (*visit).migrateGroup},
		{"share group", (*visit).runShareGroup}, {"streams group", (*visit).runStreamsGroup},
		{"offsets topic", (*visit).readOffsetsTopic}, {"transaction", (*visit).runTransaction}, {"batches", (*visit).produceOddBatches},
		{"acks", (*visit).produceWithoutAcks}, {"fetch session", (*visit).useFetchSession}, {"verdicts", (*visit).compareVerdicts},
	}
	for _, api := range l.Nodes[0].Request(l.T, bt.Minimal(18, 3, o.Topic), 3).(*kmsg.ApiVersionsResponse).ApiKeys {
		switch kmsg.Key(api.ApiKey) { // Their old versions lack fields that the errands rely on.
		case kmsg.CreateTopics, kmsg.ListOffsets, kmsg.DescribeConfigs:
			api.MinVersion = max(api.MinVersion, 1)
		case kmsg.OffsetForLeaderEpoch:
			api.MinVersion = 2
		case kmsg.Fetch:
			api.MinVersion = 4
		}
		o.versions[api.ApiKey] = api
	}
	lab.RepeatUntilDone(o.WhileProducing, &o.Producing, 2*time.Second, func() { o.attempt(pick(o.errands...), pick(l.Nodes...)) })
	return o
}

// Verify finishes the errands that the faults have always interrupted, and then looks for what all have left. All nodes must be up.
func (o *Operator) Verify() {
	o.StopProducing()
	o.Producing.Wait()
	for _, e := range o.errands {
		o.Await("the errand "+e.name+" is finished", func() bool { return o.finished[e.name] || o.attempt(e, pick(o.Lab.Nodes...)) })
	}
	for _, check := range o.lasting {
		o.Await("a lasting change is there", func() bool { return o.attempt(errand{"lasting change", check}, pick(o.Lab.Nodes...)) })
	}
	o.FailOnAnomaly()
}

func (o *Operator) attempt(e errand, n *bt.Node) (finished bool) {
	v := &visit{Operator: o, errand: e.name, name: bt.FreshName("errand"), began: time.Now()}
	v.c = v.connect(n.ID)
	defer func() {
		for _, c := range v.callers {
			c.hangUp()
		}
		if cause := recover(); cause == (abandoned{}) {
			o.Count("errands abandoned", 1)
		} else if cause != nil {
			panic(cause)
		}
	}()
	e.run(v)
	o.Count("errands finished", 1)
	o.finished[e.name] = true
	return true
}

// lastly runs a check now, and again in the end.
func (v *visit) lastly(check func(*visit)) {
	check(v)
	v.lasting = append(v.lasting, check)
}

func (v *visit) connect(id int32) *caller {
	v.abandonIf(v.Lab.Node(id) == nil)
	c := &caller{w: v.Workload, node: v.Lab.Node(id), id: "operator"}
	v.callers = append(v.callers, c)
	return c
}

func (v *visit) abandonIf(inDoubt bool) {
	if inDoubt {
		panic(abandoned{})
	}
}

// want compares values, joined by spaces, with the expected text.
func (v *visit) want(what string, want any, got ...any) {
	if text := fmt.Sprintln(got...); text != fmt.Sprintln(want) {
		v.Report("wrong answer", "%s (%s) at node %d: %s: want %v, got %s", v.errand, v.name, v.c.node.ID, what, want, text)
		panic(abandoned{})
	}
}

// passing lists the errors that faults explain. They leave the outcome of a change in doubt.
var passing = []*kerr.Error{
	kerr.RequestTimedOut, kerr.NotController, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress,
	kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.KafkaStorageError, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend,
	kerr.OffsetNotAvailable, kerr.ConcurrentTransactions, kerr.InvalidReplicationFactor, kerr.UnstableOffsetCommit,
	kerr.ReplicaNotAvailable,
}

// try sends a request in any version from oldest on, and returns the response with the first error in it.
func (v *visit) try(req kmsg.Request, oldest int16) (kmsg.Response, *kerr.Error) {
	api := v.versions[req.Key()]
	resp := v.c.call(req, between(max(oldest, api.MinVersion), min(api.MaxVersion, req.MaxVersion())))
	v.abandonIf(resp == nil || time.Since(v.began) > visitMax)
	err := errorOf(resp, nil)
	v.abandonIf(slices.Contains(passing, err))
	return resp, err
}

// errorOf returns the Kafka error that a request has ended with, if any.
func errorOf(resp kmsg.Response, err error) *kerr.Error {
	if err != nil {
		typed, _ := errors.AsType[*kerr.Error](err)
		return typed
	}
	return kerr.TypedErrorForCode(firstError(reflect.ValueOf(resp).Elem()))
}

// Succeeded reports whether there is a response, without any error in it.
func Succeeded(resp kmsg.Response) bool { return resp != nil && errorOf(resp, nil) == nil }

// firstError finds an error code at any depth of a response.
func firstError(v reflect.Value) (code int16) {
	switch {
	case v.Kind() == reflect.Struct:
		if field := v.FieldByName("ErrorCode"); field.IsValid() {
			code = int16(field.Int())
		}
		for i := range v.NumField() {
			code = cmp.Or(code, firstError(v.Field(i)))
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			code = cmp.Or(code, firstError(v.Index(i)))
		}
	}
	return code
}

// expect sends a request that must get an error, or none if that is nil.
func (v *visit) expect(want *kerr.Error, req kmsg.Request, oldest int16) kmsg.Response {
	resp, err := v.try(req, oldest)
	v.wantError(want, err, req, resp)
	return resp
}

func (v *visit) wantError(want, got *kerr.Error, req kmsg.Request, resp kmsg.Response) {
	if got != want {
		asked, _ := json.Marshal(req)
		answered, _ := json.Marshal(resp)
		v.want(fmt.Sprintf("%s %.300s is answered by %.400s", kmsg.NameForKey(req.Key()), asked, answered), want, got)
	}
}

func (v *visit) do(req kmsg.Request) { v.expect(nil, req, 0) }

// ask returns the response to a request that must succeed.
func ask[R kmsg.Response](v *visit, req kmsg.Request, oldest int16) R {
	return v.expect(nil, req, oldest).(R)
}

// toCoordinator moves the visit to the node that coordinates all groups and transactions.
func (v *visit) toCoordinator() {
	req := &kmsg.FindCoordinatorRequest{CoordinatorKey: v.name, CoordinatorKeys: []string{v.name}, CoordinatorType: pick[int8](0, 1)}
	resp := ask[*kmsg.FindCoordinatorResponse](v, req, 0)
	if len(resp.Coordinators) > 0 {
		resp.NodeID = resp.Coordinators[0].NodeID
	}
	v.c = v.connect(resp.NodeID)
}

// rest gives faults the time to move the coordinator, whose successor must know all that was acknowledged.
func (v *visit) rest() {
	if v.WhileProducing.Err() == nil {
		time.Sleep(pick(0, time.Second, 5*time.Second))
	}
	v.c = v.connect(pick(v.Lab.Nodes...).ID)
	v.toCoordinator()
	v.committed("unknown") // A node may name a deposed coordinator, which OffsetFetch exposes by asking a quorum.
}

// toLeader moves the visit to the leader of a partition of the operator's topic.
func (v *visit) toLeader(partition int32) {
	partitions := ask[*kmsg.MetadataResponse](v, bt.MetadataRequest(v.Topic.Name), 1).Topics[0].Partitions
	v.c = v.connect(partitions[partition].Leader)
}

// until repeats a step that takes effect a little later, or after several rounds.
func (v *visit) until(done func() bool) {
	for !done() {
		time.Sleep(300 * time.Millisecond)
	}
}

func each[T, U any](list []T, f func(T) U) (mapped []U) {
	for _, item := range list {
		mapped = append(mapped, f(item))
	}
	return mapped
}

func sorted[T cmp.Ordered](list []T) []T { return slices.Sorted(slices.Values(list)) }

func text(s *string) string { return *cmp.Or(s, new("null")) }
