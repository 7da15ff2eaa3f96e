package schemas

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A producer leaves out a field with implicit presence, as most of proto3 have it, if its value is 0, false or empty. The field has that
// value all the same, and a search for it must find the record. trimProtobuf makes all presence explicit, so the decoder sets them.

// implicitFields says which fields had implicit presence, unless they are messages or repeated.
type implicitFields map[protoreflect.FullName]bool

// isImplicit reads an edition's choice of presence from the options of a file or a field.
func isImplicit(options []*descriptorpb.UninterpretedOption, inherited bool) bool {
	for _, o := range options {
		if len(o.Name) == 2 && o.Name[0].GetNamePart() == "features" && o.Name[1].GetNamePart() == "field_presence" {
			return o.GetIdentifierValue() == "IMPLICIT"
		}
	}
	return inherited
}

// defaultsBytes estimates the decoded size of a message's fields at their defaults.
func defaultsBytes(kind protoreflect.MessageDescriptor) (size int) {
	for i := range kind.Fields().Len() {
		field := kind.Fields().Get(i)
		if field.ContainingOneof() != nil || (field.Message() != nil && field.Cardinality() != protoreflect.Repeated) {
			size++ // It is only looked at.
			continue
		}
		size += len(field.Name()) + max(scalarBytes(field, []byte{0}), valueBytes)
	}
	return size
}

// setDefaults sets the implicit fields that are missing, in a message that has been measured and in all messages within it.
func (d *protobufDecoder) setDefaults(m protoreflect.Message) (err error) {
	if m.Descriptor().FullName() == "google.protobuf.Any" {
		return d.setDefaultsInAny(m)
	}

	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && err == nil; i++ {
		switch f := fields.Get(i); {
		case !m.Has(f):
			if d.implicit[f.FullName()] && f.Message() == nil && !f.IsList() {
				m.Set(f, f.Default())
			}
		case f.Message() == nil, f.IsMap() && f.MapValue().Message() == nil:
		case f.IsMap():
			m.Get(f).Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
				err = d.setDefaults(v.Message())
				return err == nil
			})
		case f.IsList():
			for j, list := 0, m.Get(f).List(); j < list.Len() && err == nil; j++ {
				err = d.setDefaults(list.Get(j).Message())
			}
		default:
			err = d.setDefaults(m.Get(f).Message())
		}
	}
	return err
}

func (d *protobufDecoder) setDefaultsInAny(m protoreflect.Message) error {
	fields := m.Descriptor().Fields()
	typeURL, value := fields.ByNumber(1), fields.ByNumber(2)
	kind, err := d.types.FindMessageByURL(m.Get(typeURL).String())
	if err != nil {
		return nil // It is empty, or else the conversion to JSON reports it.
	}

	content := kind.New()
	if err := (proto.UnmarshalOptions{AllowPartial: true, Resolver: d.types}).Unmarshal(m.Get(value).Bytes(), content.Interface()); err != nil {
		return err
	}
	if err := d.setDefaults(content); err != nil {
		return err
	}
	packed, err := proto.MarshalOptions{AllowPartial: true}.Marshal(content.Interface())
	m.Set(value, protoreflect.ValueOfBytes(packed))
	return err
}
