package packet

import (
	"bytes"
	"encoding/binary"
	"strings"
)

// Options is the options byte of a subscription.
type Options byte

// The subscription options other than the QoS.
const (
	NoLocal           Options = 1 << 2
	RetainAsPublished Options = 1 << 3
	RetainedIfNew     Options = 1 << 4
	RetainedNever     Options = 1 << 5
)

// QoS returns the maximum QoS.
func (o Options) QoS() byte { return byte(o & 3) }

// SharePrefix begins the filter of a shared subscription, $share/GROUP/FILTER.
const SharePrefix = "$share/"

// Subscribe is a SUBSCRIBE or UNSUBSCRIBE packet.
type Subscribe struct {
	ID         uint16
	Properties Properties

	filters    []byte
	hasOptions bool
	unused     Options // The bits that the client's version leaves undefined.
}

// Parse reads the packet from its first byte and its body, and validates every filter.
func (s *Subscribe) Parse(v Version, first byte, body []byte) Reason {
	r, allowed := reader{rest: body}, uint64(0)
	s.hasOptions = first == TypeSubscribe
	if s.hasOptions {
		allowed = 1 << SubscriptionID
	}
	s.ID, s.Properties = r.packetID(), r.properties(v, allowed)
	s.filters = r.rest
	s.unused = 0
	if v == V31 {
		s.unused = ^Options(3)
	}
	r.require(len(r.rest) > 0 || v == V31, ProtocolError)
	for len(r.rest) > 0 {
		filter := r.text()
		r.require(isFilter(filter), Malformed)
		if !s.hasOptions {
			continue
		}
		o := Options(r.number(1)) &^ s.unused
		r.require(o.QoS() < 3 && o < 1<<6 && (v == V5 || o < NoLocal), Malformed)
		r.require(o < RetainedIfNew|RetainedNever, ProtocolError)
		if v == V5 && bytes.HasPrefix(filter, []byte(SharePrefix)) { // In MQTT 3, any such filter is legal.
			r.require(IsShared(string(filter)) && o&NoLocal == 0, ProtocolError)
		}
	}
	return r.fault
}

// Filters yields the filters in order.
func (s *Subscribe) Filters(yield func([]byte, Options) bool) {
	for r := (reader{rest: s.filters}); len(r.rest) > 0; {
		filter, o := r.field(), Options(0)
		if s.hasOptions {
			o = Options(r.number(1)) &^ s.unused
		}
		if !yield(filter, o) {
			return
		}
	}
}

// IsShared reports whether a valid filter has the form $share/GROUP/FILTER.
func IsShared(filter string) bool {
	shared, ok := strings.CutPrefix(filter, SharePrefix)
	group, rest, _ := strings.Cut(shared, "/")
	return ok && IsName([]byte(group)) && rest != ""
}

// Unshared strips $share/GROUP/ from a filter, if it has that prefix.
func Unshared(filter string) string {
	if rest, ok := strings.CutPrefix(filter, SharePrefix); ok {
		_, filter, _ = strings.Cut(rest, "/")
	}
	return filter
}

func isFilter(b []byte) bool {
	for i, c := range b {
		last := i == len(b)-1
		alone := (i == 0 || b[i-1] == '/') && (last || b[i+1] == '/')
		if c == '+' && !alone || c == '#' && !(alone && last) {
			return false
		}
	}
	return len(b) > 0
}

// AppendSuback appends a SUBACK or UNSUBACK with one granted QoS or reason for each filter.
func AppendSuback(dst []byte, v Version, first byte, id uint16, reasons []Reason) []byte {
	size := 2
	if v == V5 {
		size++
	} else if first == TypeUnsuback {
		reasons = nil
	}
	dst = binary.BigEndian.AppendUint16(AppendHead(dst, first, size+len(reasons)), id)
	if v == V5 {
		dst = append(dst, 0)
	}
	for _, reason := range reasons {
		if v < V5 {
			reason = min(reason, Unspecified)
		}
		dst = append(dst, byte(reason))
	}
	return dst
}
