package layout

import (
	"math"
	"reflect"
)

// Layout describes the body of a request in all its versions. It is immutable.
type Layout struct {
	flexibleFrom int16
	body         field
}

// Of returns the layout of an API's request, or nil if kmsg does not know the key.
func Of(key int16) *Layout {
	if key < 0 || int(key) >= len(layouts) || layouts[key] == nil {
		return nil
	}
	return layouts[key]()
}

type kind uint8

const (
	kindFixed    kind = iota // size bytes
	kindString               // a length, then bytes that kmsg copies
	kindBytes                // a length, then bytes that stay in the frame
	kindArray                // a count, then elements
	kindStruct               // fields, then tagged fields
	kindOptional             // a byte, then the element unless that byte is -1
)

// never is a version that no API reaches.
const never = math.MaxInt16

// field describes one part of a request: its encoding on the wire and its size once decoded.
type field struct {
	kind     kind
	isTagged bool
	min, max int16 // versions that carry the field
	nullFrom int16 // first version in which it may be null
	tag      uint32
	size     int64 // Size of the Go value; for kindFixed also the size on the wire.
	reply    int64 // bytes of response structs for each element of an array, or for the body

	element        *field
	fields, tagged []field
}

// The functions below are the building blocks of generated.go.

func request(flexibleFrom int16, body field) *Layout { return &Layout{flexibleFrom, body} }

func newField(k kind, size int64, element *field) field {
	return field{kind: k, max: never, nullFrom: never, size: size, element: element}
}

func fixed(width int64) field      { return newField(kindFixed, width, nil) }
func text() field                  { return newField(kindString, sizeOf(""), nil) }
func blob() field                  { return newField(kindBytes, sizeOf([]byte{}), nil) }
func array(element field) field    { return newField(kindArray, sizeOf([]byte{}), &element) }
func optional(element field) field { return newField(kindOptional, sizeOf(&element), &element) }

func object(decoded any, fields ...field) field {
	s := newField(kindStruct, sizeOf(decoded), nil)
	for _, f := range fields {
		if f.isTagged {
			s.tagged = append(s.tagged, f)
		} else {
			s.fields = append(s.fields, f)
		}
	}
	return s
}

func (f field) from(version int16) field     { f.min = version; return f }
func (f field) until(version int16) field    { f.max = version; return f }
func (f field) nullable(version int16) field { f.nullFrom = version; return f }
func (f field) withTag(tag uint32) field     { f.isTagged, f.tag = true, tag; return f }

// answers adds the size of n response structs to the field.
func (f field) answers(n int64, reply any) field { f.reply += n * sizeOf(reply); return f }

func sizeOf(v any) int64 { return int64(reflect.TypeOf(v).Size()) }
