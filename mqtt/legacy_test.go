package mqtt

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"reflect"
	"testing"

	"millrace/mqtt/call"
	"millrace/node/partition"
	"millrace/node/rpc"
)

// The types that the release of feature level 5 sends. They share nothing with today's, so that a renamed field shows.
type (
	releasedAddress struct {
		Node  int32
		Epoch int64
		Loop  int
	}
	releasedPosition struct {
		Shard struct {
			Topic     [16]byte
			Partition int32
		}
		Offset int64
		Epoch  int32
	}
	releasedSession struct {
		Number, Token     uint64
		Holder            releasedAddress
		Expiry, WillDelay uint32
		KeepAlive         uint16
		Will, Body        []byte
	}
	releasedRequest struct {
		Link struct {
			From   releasedAddress
			Serial uint64
		}
		ID, Version, Evicted  uint64
		Op                    uint8
		Repeated, Wait, Clean bool
		Position              releasedPosition
		Records               []byte
		Producer              struct {
			ID       int64
			Epoch    int16
			Sequence int32
		}
		ClientID, Filter, From string
		Session                releasedSession
		Positions              []releasedPosition
		Window                 int
	}
	releasedResponse struct {
		ID, Version                   uint64
		Status                        uint8
		LogStart, Offset, End, LogEnd int64
		Epoch                         int32
		Records                       []byte
		Session                       releasedSession
		Claims                        []releasedPosition
		Messages                      []struct {
			Position releasedPosition
			QoS      byte
			Retain   bool
		}
		From string
	}
)

// fill sets the named fields of a struct, and everything inside them, to distinct values.
func fill(target any, names ...string) {
	n := 0
	var set func(reflect.Value)
	set = func(v reflect.Value) {
		n++
		switch {
		case v.CanInt():
			v.SetInt(int64(n))
		case v.CanUint():
			v.SetUint(uint64(n))
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.String:
			v.SetString(fmt.Sprint(n))
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				set(v.Field(i))
			}
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fallthrough
		default:
			set(v.Index(0))
		}
	}
	for _, name := range names {
		set(reflect.ValueOf(target).Elem().FieldByName(name))
	}
}

// relay passes a message of that release through today's types and back, which must not change it.
func relay[T any](
	t *testing.T, sent T, body any,
	read func(*gob.Decoder) (rpc.Header, rpc.Body, error), write func(*gob.Encoder, rpc.Header, any) error,
) rpc.Header {
	t.Helper()
	var in, out bytes.Buffer
	var got T
	err := gob.NewEncoder(&in).Encode(sent)
	h, decode, readErr := read(gob.NewDecoder(&in))
	err = errors.Join(err, readErr, decode(body), write(gob.NewEncoder(&out), h, body), gob.NewDecoder(&out).Decode(&got))
	if err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("through %T\n%+v became\n%+v: %v", body, sent, got, err)
	}
	return h
}

func TestLegacyRequestsLoseNothing(t *testing.T) {
	codec := legacyCodec{onLink: func() error { return nil }}
	f := func(op uint8, method string, body any, names ...string) {
		t.Helper()
		q := releasedRequest{Op: op}
		fill(&q, append(names, "Link", "ID", "Version", "Repeated", "Position")...)
		if op != 3 {
			q.Position.Epoch = 0
		}
		if op == 1 {
			q.Position.Offset = 0
		} else if op > 3 {
			q.Position = releasedPosition{}
		}
		if h := relay(t, q, body, codec.ReadRequest, codec.WriteRequest); h.Method != method || !codec.Carries(method) {
			t.Errorf("operation %d is the method %s", op, h.Method)
		}
	}
	f(1, "partition.append", new(partition.AppendRequest), "Records", "Producer")
	f(2, "partition.read", new(partition.ReadRequest), "Wait")
	f(3, "partition.locate", new(partition.Position))
	f(4, "mqtt.evict", new(request), "Session")
	f(5, "mqtt.coordinator", new(request), "ClientID", "Session", "Clean", "Evicted")
	f(9, "mqtt.coordinator", new(request), "Wait", "Filter", "From", "Positions", "Window")
	got := fmt.Sprint(call.OpEvict, call.OpAcquire, call.OpSave, call.OpRelease, call.OpRetained, call.OpTake, call.OpSettle,
		call.OpLeave, call.Gone, call.Full, call.Fenced, call.Held)
	if got != "4 5 6 7 8 9 10 11 2 3 4 5" {
		t.Errorf("the operations and statuses are %s", got)
	}
}

func TestLegacyResponsesLoseNothing(t *testing.T) {
	f := func(status uint8, body any, names ...string) {
		t.Helper()
		r := releasedResponse{Status: status}
		fill(&r, append(names, "ID", "Version")...)
		if h := relay(t, r, body, legacyCodec{}.ReadResponse, legacyCodec{}.WriteResponse); h.Retry != (status == 1) {
			t.Errorf("status %d gives %+v", status, h)
		}
	}
	f(1, nil)
	f(0, new(partition.AppendResponse), "Offset")
	f(3, new(partition.AppendResponse))
	f(6, new(partition.AppendResponse))
	f(0, new(partition.Page), "Records", "LogStart", "Offset", "End", "Epoch")
	f(0, new(partition.Location), "LogStart", "Offset", "End", "LogEnd", "Epoch")
	f(5, new(*response), "Session", "Claims", "Messages", "From")
}

func TestLegacyLinkWithoutACallStartsTheServer(t *testing.T) {
	started := false
	_, _, err := legacyCodec{onLink: func() error { started = true; return nil }}.ReadRequest(gob.NewDecoder(new(bytes.Buffer)))
	if !started || err != io.EOF {
		t.Errorf("started is %v, with %v", started, err)
	}
}
