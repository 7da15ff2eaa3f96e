package session

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestRecordKeepsItsStoredForm(t *testing.T) {
	s := Record{Number: 1, Token: 3, Holder: Address{1, 2, 3}, Expiry: 60, WillDelay: 5, KeepAlive: 30,
		Will: []byte("w"), Body: []byte("b"),
		leftAt: 7, orphaned: true}
	again, ok := ParseRecord(s.Encode())
	if got := fmt.Sprintf("%x", s.Encode()); got != "000000000000000106020406780a3c0e0100017762" || !ok || !reflect.DeepEqual(again, s) {
		t.Errorf("read %s back as %+v", got, again)
	}
}

func TestTableAgreesWithAMap(t *testing.T) {
	rng, table, want := rand.New(rand.NewPCG(1, 1)), NewTable(4), map[string]Record{}
	for range 5000 {
		id := fmt.Sprint("client", rng.IntN(50))
		if rng.IntN(3) == 0 {
			delete(want, id)
			table.Put(id, nil)
		} else {
			s := Record{Token: rng.Uint64N(2), Will: []byte{}, Body: make([]byte, rng.IntN(300))}
			want[id] = s
			table.Put(id, s.Encode())
		}
		got, offline, size, allocated := map[string]Record{}, 0, 0, 0
		for bucket := range table.buckets {
			size += table.Each(bucket, func(id []byte, s Record) {
				got[string(id)] = s
				offline += int(1 - s.Token)
			})
			allocated += cap(table.buckets[bucket])
		}
		if !reflect.DeepEqual(got, want) || table.Len() != len(want) || table.Offline() != offline || table.Bytes() != size-8*len(want) {
			t.Fatalf("%d sessions, %d offline, %d bytes: got %v, want %v", table.Len(), table.Offline(), table.Bytes(), got, want)
		}
		if allocated > 2*size+8*len(table.buckets)+4*len(want) {
			t.Fatalf("%d bytes are allocated for %d", allocated, size)
		}
	}
}
