package mqtt

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"millrace/mqtt/call"
	"millrace/mqtt/session"
)

func TestCallsKeepTheirNamesOnTheWire(t *testing.T) {
	f := func(value any, want string) {
		t.Helper()
		kind := reflect.TypeOf(value)
		got := kind.Name() + ":"
		for field := range kind.Fields() {
			got += fmt.Sprintf(" %s %s,", field.Name, field.Type)
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	f(request{}, "request: Op mqtt.operation, Repeated bool, Wait bool, ClientID string, Session session.Record, Clean bool, "+
		"Evicted uint64, Filter string, From string, Positions []mqtt.position, Missed []mqtt.position, "+
		"Covered []mqtt.position, Impatient bool, Window int, Names [][]uint8,")
	f(response{}, "response: Status mqtt.status, Session session.Record, Claims mqtt.claimTimes, Messages []mqtt.reference, From string, "+
		"Refused []int, Allowance int64,")
	f(reference{}, "reference: Position mqtt.position, QoS uint8, Retain bool,")
	f(position{}, "position: Shard model.ShardID, Offset int64, Epoch int32,")
}

func TestConvertedCallsLoseNothing(t *testing.T) {
	// session.Record has unexported fields, which fill cannot set.
	names := func(kind reflect.Type) (list []string) {
		for field := range kind.Fields() {
			list = append(list, field.Name)
		}
		return slices.DeleteFunc(list, func(name string) bool { return name == "Session" })
	}
	q, r := call.Request{Session: session.Record{Token: 1}}, call.Response{Session: session.Record{Token: 2}}
	fill(&q, names(reflect.TypeOf(q))...)
	fill(&r, names(reflect.TypeOf(r))...)
	if sent := encodeRequest(&q); !reflect.DeepEqual(sent.decode(), &q) {
		t.Errorf("%+v is sent as %+v", q, sent)
	}
	if sent := encodeResponse(&r); !reflect.DeepEqual(sent.decode(), &r) {
		t.Errorf("%+v is sent as %+v", r, sent)
	}
}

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
