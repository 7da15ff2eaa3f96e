package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This fails for an API whose kmsg fields are not in wire order, or that keeps a pointer into the frame.
func TestMovingDecodeReadsNoDiscardedByte(t *testing.T) {
	f := newFiller(t)
	f.tags = func() int { return 0 }
	f.text = func() int { return f.rnd.IntN(400) }
	for _, a := range new(Server).workerAPIs() {
		for version := a.min; version <= a.max; version++ {
			for range 20 {
				body := f.body(a.key, version)
				want, _ := decode(a.key, version, append([]byte{}, body...))
				got := kmsg.RequestForKey(a.key)
				got.SetVersion(version)
				err := decodeMoving(got, body, func(n int) { clear(body[:n]) })
				clear(body)
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("%s v%d: got %+v, %v; want %+v", a.name, version, got, err, want)
				}
			}
		}
	}
}
