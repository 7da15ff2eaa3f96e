package schemas

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const (
	rootFile      = "(schema)"
	nameBytesMax  = 512 // For a full name, which includes the names of all enclosing scopes.
	nestingMax    = 100
	messageValues = 4 // The overhead of a message, as a multiple of valueBytes.
)

type protobufDecoder struct {
	file     linker.File
	types    anyTypes
	implicit implicitFields
}

// anyTypes resolves the content of an Any. It resolves no extensions, because measure would not account for them.
type anyTypes struct {
	protoregistry.MessageTypeResolver
	protoregistry.ExtensionTypeResolver
}

func compileProtobuf(ctx context.Context, sources []source) (decoder, error) {
	sources[len(sources)-1].name = rootFile
	texts, parsed := commonImports(), map[string]*descriptorpb.FileDescriptorProto{}
	implicit := implicitFields{}
	for _, s := range sources {
		file, err := descriptorIn(s), error(nil)
		if file == nil {
			file, err = parseProtobuf(s)
		}
		if err == nil {
			err = trimProtobuf(file, implicit)
		}
		if err != nil {
			return nil, err
		}
		parsed[s.name] = file
	}
	// Imports never reach the file system.
	resolver := protocompile.WithStandardImports(protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		if file := parsed[name]; file != nil {
			return protocompile.SearchResult{Proto: file}, nil
		}
		if text, ok := texts[name]; ok {
			return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
		}
		return protocompile.SearchResult{}, fmt.Errorf("the import %q is not among its references", name)
	}))
	files, err := (&protocompile.Compiler{Resolver: resolver, MaxParallelism: 1}).Compile(ctx, rootFile)
	if err != nil {
		return nil, err
	}
	d := &protobufDecoder{files[0], anyTypes{linker.ResolverFromFile(files[0]), new(protoregistry.Types)}, implicit}
	return d.decode, nil
}

// descriptorIn parses a source that is a file descriptor in base64, as some serializers register and some registries return. It
// returns nil for source text.
func descriptorIn(s source) *descriptorpb.FileDescriptorProto {
	file := new(descriptorpb.FileDescriptorProto)
	raw, err := base64.StdEncoding.DecodeString(s.text)
	if err != nil || (proto.UnmarshalOptions{RecursionLimit: nestingMax}).Unmarshal(raw, file) != nil {
		return nil
	}
	file.Name = &s.name
	return file
}

// parseProtobuf limits nesting, since all later steps recurse.
func parseProtobuf(s source) (*descriptorpb.FileDescriptorProto, error) {
	faults := reporter.NewHandler(nil)
	tree, err := parser.Parse(s.name, strings.NewReader(s.text), faults)
	if err != nil {
		return nil, err
	}
	depth := 0
	enter := ast.WithBefore(func(ast.Node) error {
		depth++
		if depth > 2*nestingMax {
			return errors.New("it is nested too deep")
		}
		return nil
	})
	if err := ast.Walk(tree, &ast.SimpleVisitor{}, enter, ast.WithAfter(func(ast.Node) error { depth--; return nil })); err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, false, faults)
	if err != nil {
		return nil, err
	}
	return parsed.FileDescriptorProto(), nil
}

// trimProtobuf removes what the linker might refuse although decoding does not need it, because registries check far less than
// protoc. For that reason proto3 becomes proto2, which reads the same bytes and has fewer rules. It also limits the length of
// full names, which the linker stores for every element. The fields that lose their implicit presence are added to implicit.
func trimProtobuf(file *descriptorpb.FileDescriptorProto, implicit implicitFields) error {
	byDefault := isImplicit(file.GetOptions().GetUninterpretedOption(), file.GetSyntax() == "proto3")
	if file.GetSyntax() == "proto3" {
		file.Syntax = nil
	}
	file.Service, file.Extension = nil, nil
	if o := file.Options; o != nil {
		file.Options = &descriptorpb.FileOptions{Features: o.Features, UninterpretedOption: featuresIn(o.UninterpretedOption)}
	}
	return walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto:
			e.Extension, e.ExtensionRange = nil, nil
			if !e.Options.GetMapEntry() {
				e.Options = nil
			}
		case *descriptorpb.FieldDescriptorProto:
			implicit[name] = e.OneofIndex == nil && !e.GetProto3Optional() && isImplicit(e.GetOptions().GetUninterpretedOption(), byDefault)
			e.JsonName, e.DefaultValue, e.Proto3Optional = e.Name, nil, nil // The linker requires distinct JSON names.
			if o := e.Options; o != nil {
				e.Options = &descriptorpb.FieldOptions{Features: o.Features, UninterpretedOption: featuresIn(o.UninterpretedOption)}
			}
		case *descriptorpb.OneofDescriptorProto:
			e.Options = nil
		case *descriptorpb.EnumDescriptorProto:
			e.Options = nil
		case *descriptorpb.EnumValueDescriptorProto:
			e.Options = nil
		}
		if len(name) > nameBytesMax {
			return fmt.Errorf("it has a full name of more than %d bytes", nameBytesMax)
		}
		return nil
	})
}

// featuresIn keeps the one option of an edition that changes how a field is encoded.
func featuresIn(options []*descriptorpb.UninterpretedOption) []*descriptorpb.UninterpretedOption {
	return slices.DeleteFunc(options, func(o *descriptorpb.UninterpretedOption) bool {
		return len(o.Name) != 2 || o.Name[0].GetNamePart() != "features" || o.Name[1].GetNamePart() != "message_encoding"
	})
}

func (d *protobufDecoder) decode(payload []byte, left *budget) ([]byte, error) {
	kind, payload, err := d.messageOf(payload)
	if err != nil {
		return nil, err
	}
	if err := d.measure(left, kind, payload, 0); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(kind)
	if err := (proto.UnmarshalOptions{AllowPartial: true, Resolver: d.types}).Unmarshal(payload, message); err != nil {
		return nil, err
	}
	if err := d.setDefaults(message); err != nil {
		return nil, err
	}
	text, err := protojson.MarshalOptions{AllowPartial: true, UseProtoNames: true, EmitDefaultValues: true, Resolver: d.types}.Marshal(message)
	if err != nil {
		return nil, err
	}
	return compactJSON(text) // protojson varies its spaces on purpose
}

// messageOf reads the path to the message's type within the file: a count, followed by that many indexes. A count of 0 means
// the first message.
func (d *protobufDecoder) messageOf(payload []byte) (kind protoreflect.MessageDescriptor, rest []byte, _ error) {
	errIndex := errors.New("the message index names no message of the schema")
	count, n := binary.Varint(payload)
	if n <= 0 || count < 0 {
		return nil, nil, errIndex
	}
	rest = payload[n:]
	for i, among := int64(0), d.file.Messages(); i < max(count, 1); i, among = i+1, kind.Messages() {
		var index int64
		if count > 0 {
			index, n = binary.Varint(rest)
			if n <= 0 {
				return nil, nil, errIndex
			}
			rest = rest[n:]
		}
		if index < 0 || index >= int64(among.Len()) {
			return nil, nil, errIndex
		}
		kind = among.Get(int(index))
	}
	return kind, rest, nil
}

// measure charges the budget with a message's decoded size, without decoding it.
func (d *protobufDecoder) measure(left *budget, kind protoreflect.MessageDescriptor, b []byte, depth int) error {
	if depth > nestingMax {
		return fmt.Errorf("messages are nested more than %d deep", nestingMax)
	}
	isAny := kind.FullName() == "google.protobuf.Any"
	var typeURL, packed []byte
	err := left.charge(messageValues*valueBytes + defaultsBytes(kind))
	for len(b) > 0 && err == nil {
		number, wire, n := protowire.ConsumeField(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		_, _, tagBytes := protowire.ConsumeTag(b)
		value := b[tagBytes:n]
		b = b[n:]
		switch wire {
		case protowire.BytesType:
			value, _ = protowire.ConsumeBytes(value)
			if isAny && number == 1 {
				typeURL = value
			} else if isAny && number == 2 {
				packed = value
			}
		case protowire.StartGroupType:
			value, _ = protowire.ConsumeGroup(number, value)
		}
		switch field := kind.Fields().ByNumber(number); {
		case field == nil:
		case field.Message() == nil && !field.IsList() && field.ContainingOneof() == nil: // defaultsBytes has counted the field itself.
			err = left.charge(max(scalarBytes(field, value)-valueBytes, 0))
		case field.Message() == nil:
			err = left.charge(len(field.Name()) + scalarBytes(field, value))
		case wire == protowire.BytesType || wire == protowire.StartGroupType:
			err = left.charge(len(field.Name()))
			if err == nil {
				err = d.measure(left, field.Message(), value, depth+1)
			}
		}
	}
	if err != nil || len(typeURL) == 0 {
		return err
	}
	content, err := d.types.FindMessageByURL(string(typeURL))
	if err != nil {
		return fmt.Errorf("an Any holds %.100q, which the schema does not import", typeURL)
	}
	return d.measure(left, content.Descriptor(), packed, depth+1)
}

// scalarBytes estimates the decoded size of one value, or of a packed run of values.
func scalarBytes(field protoreflect.FieldDescriptor, value []byte) (size int) {
	switch field.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind:
		return valueBytes + len(value)
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return valueBytes * len(value) / 8
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return valueBytes * len(value) / 4
	}
	for number, n := protowire.ConsumeVarint(value); n > 0 && size <= expandedBytesMax; number, n = protowire.ConsumeVarint(value) {
		size, value = size+valueBytes, value[n:]
		if field.Enum() != nil {
			symbols := field.Enum().Values()
			size += symbols.Len() / 16 // the lookup is linear
			if symbol := symbols.ByNumber(protoreflect.EnumNumber(number)); symbol != nil {
				size += len(symbol.Name())
			}
		}
	}
	return size
}
