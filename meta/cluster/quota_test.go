package cluster

import (
	"context"
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
)

func named(name string) QuotaPart { return QuotaPart{QuotaNamed, name} }

func TestQuotas(t *testing.T) {
	m, c := newLocal()
	f := func(entity QuotaEntity, want Code, set ...QuotaSetting) {
		t.Helper()
		before := m.Image()
		command := AlterQuotas{Changes: []QuotaChange{{entity, set}}}
		checked := before.CheckAlterQuotas(command)
		outcomes, err := c.AlterQuotas(context.Background(), command)
		if err != nil || outcomes[0].Code != want || checked[0] != outcomes[0] {
			t.Errorf("%v %v: %v, %v; want %v, and as checked: %v", entity, set, outcomes, err, want, checked)
		}
		if want != OK && !maps.Equal(before.quotas, m.Image().quotas) {
			t.Errorf("%v %v was refused and changed something", entity, set)
		}
	}
	user, client, both, ip := QuotaEntity{QuotaUser: named("u")}, QuotaEntity{QuotaClientID: {Match: QuotaDefault}},
		QuotaEntity{QuotaUser: {Match: QuotaDefault}, QuotaClientID: named("c")}, QuotaEntity{QuotaIP: named("10.0.0.1")}
	f(user, OK, QuotaSetting{ProducerByteRate, 1024}, QuotaSetting{RequestPercentage, 0.5})
	f(client, OK, QuotaSetting{ConsumerByteRate, math.MaxInt64})
	f(both, OK, QuotaSetting{ControllerMutationRate, 1.5})
	f(ip, OK, QuotaSetting{ConnectionCreationRate, math.MaxInt32})
	f(QuotaEntity{QuotaIP: {Match: QuotaDefault}}, OK, QuotaSetting{ConnectionCreationRate, 7})
	f(QuotaEntity{}, ErrInvalidRequest, QuotaSetting{ProducerByteRate, 1})
	f(QuotaEntity{QuotaUser: named("")}, ErrInvalidRequest, QuotaSetting{ProducerByteRate, 1})
	f(QuotaEntity{QuotaUser: named(strings.Repeat("u", 257))}, ErrInvalidRequest, QuotaSetting{ProducerByteRate, 1})
	f(QuotaEntity{QuotaUser: {3, "u"}}, ErrInvalidRequest, QuotaSetting{ProducerByteRate, 1})
	f(QuotaEntity{QuotaIP: named("localhost")}, ErrInvalidRequest, QuotaSetting{ConnectionCreationRate, 1})
	f(QuotaEntity{QuotaIP: named("::1"), QuotaUser: named("u")}, ErrInvalidRequest, QuotaSetting{ConnectionCreationRate, 1})
	f(ip, ErrInvalidRequest, QuotaSetting{ProducerByteRate, 1})
	f(user, ErrInvalidRequest, QuotaSetting{ConnectionCreationRate, 1})
	f(user, ErrInvalidRequest, QuotaSetting{quotaKeys, 1})
	for _, value := range []float64{-1, 0.5, 1e30, math.NaN(), math.Inf(1)} {
		f(user, ErrInvalidRequest, QuotaSetting{ConsumerByteRate, 5}, QuotaSetting{ProducerByteRate, value})
	}
	f(ip, ErrInvalidRequest, QuotaSetting{ConnectionCreationRate, math.MaxInt32 + 1})
	f(user, ErrInvalidRequest, QuotaSetting{RequestPercentage, math.Inf(1)})
	f(user, OK, QuotaSetting{ProducerByteRate, 0}, QuotaSetting{ConnectionCreationRate, 0})
	f(client, OK, QuotaSetting{ConsumerByteRate, 0})
	snapshot, _ := m.Snapshot(nil)
	again := NewMachine()
	if err := again.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	for _, i := range []*Image{m.Image(), again.Image()} {
		got := ""
		for _, e := range i.QuotaEntities() {
			got += fmt.Sprint(e, i.Quotas(e), "\n")
		}
		if want := "[{0 } {0 } {1 }] [0 0 0 0 7]\n[{0 } {0 } {2 10.0.0.1}] [0 0 0 0 2.147483647e+09]\n" +
			"[{1 } {2 c} {0 }] [0 0 0 1.5 0]\n[{2 u} {0 } {0 }] [0 0 0.5 0 0]\n"; got != want {
			t.Errorf("quotas:\n%swant:\n%s", got, want)
		}
	}
}

func TestQuotaEntitiesAreBounded(t *testing.T) {
	m, c := newLocal()
	alter := func(from, to int, value float64) []Outcome {
		t.Helper()
		var command AlterQuotas
		for i := from; i < to; i++ {
			command.Changes = append(command.Changes,
				QuotaChange{QuotaEntity{QuotaClientID: named(fmt.Sprint(i))}, []QuotaSetting{{ProducerByteRate, value}}})
		}
		outcomes, err := c.AlterQuotas(context.Background(), command)
		if err != nil {
			t.Fatal(err)
		}
		return outcomes
	}
	outcomes := alter(0, QuotaEntitiesMax+1, 1)
	if outcomes[QuotaEntitiesMax-1].Failed() || !outcomes[QuotaEntitiesMax].Failed() {
		t.Errorf("the last: %v, one more: %v", outcomes[QuotaEntitiesMax-1], outcomes[QuotaEntitiesMax])
	}
	if o := alter(0, 1, 2); o[0].Failed() {
		t.Errorf("a change at the limit: %v", o)
	}
	alter(0, 1, 0)
	if o := alter(QuotaEntitiesMax, QuotaEntitiesMax+1, 1); o[0].Failed() || len(m.Image().QuotaEntities()) != QuotaEntitiesMax {
		t.Errorf("after one was removed: %v", o)
	}
}
