package schemas

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/anypb"
)

// heavyValue is what a message or an enum's name counts towards maxValues.
const heavyValue = 8

var errAnyType = errors.New("an Any field has a type that the schema does not import")

// protobufCost checks the limits before the library decodes, where two bytes can allocate hundreds.
// It also refuses unknown fields, which JSON would omit without notice.
type protobufCost struct {
	types         *dynamicpb.Types
	values, bytes int
}

func (c *protobufCost) add(values, bytes int) error {
	c.values += values
	c.bytes += bytes
	if c.values > maxValues || c.bytes > maxTextBytes {
		return errTooLarge
	}
	return nil
}

func (c *protobufCost) message(m protoreflect.MessageDescriptor, data []byte, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	if err := c.add(heavyValue, defaultBytes(m)); err != nil {
		return err
	}
	seen := map[protowire.Number]bool{}
	for rest := data; len(rest) > 0; {
		number, wire, size := protowire.ConsumeField(rest)
		f := c.fieldOf(m, number)
		if size < 0 || f == nil || seen[number] {
			return errMismatch
		}
		// The parts of a split message would be merged, which could give an Any another type than was checked.
		seen[number] = f.Message() != nil && f.Cardinality() != protoreflect.Repeated
		_, _, tagSize := protowire.ConsumeTag(rest)
		if err := c.field(f, wire, rest[tagSize:size], depth); err != nil {
			return err
		}
		rest = rest[size:]
	}
	if m.FullName() == "google.protobuf.Any" && len(data) > 0 {
		return c.packedMessage(data, depth)
	}
	return nil
}

// defaultBytes estimates the JSON of an empty message.
func defaultBytes(m protoreflect.MessageDescriptor) (bytes int) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		bytes += 4 // even an omitted field takes time
		if f.HasPresence() {
			continue
		}
		bytes += len(f.Name())
		if f.Enum() != nil {
			bytes += len(f.Enum().Values().Get(0).Name())
		}
	}
	return bytes
}

func (c *protobufCost) fieldOf(m protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if f := m.Fields().ByNumber(number); f != nil {
		return f
	}
	if extension, err := c.types.FindExtensionByNumber(m.FullName(), number); err == nil {
		return extension.TypeDescriptor()
	}
	return nil
}

// field takes a well-formed value, without its tag.
func (c *protobufCost) field(f protoreflect.FieldDescriptor, wire protowire.Type, value []byte, depth int) error {
	switch wire {
	case protowire.BytesType:
		value, _ = protowire.ConsumeBytes(value)
	case protowire.StartGroupType:
		value, _ = protowire.ConsumeGroup(f.Number(), value)
	}
	count, bytes := 1, 0
	if want := wireType(f.Kind()); wire != want {
		if wire != protowire.BytesType || !f.IsList() || f.Message() != nil {
			return errMismatch
		}
		count = packedCount(want, value)
	}
	if f.Enum() != nil {
		count *= heavyValue
	}
	if f.HasPresence() || f.IsExtension() {
		bytes = len(f.TextName())
	}
	if err := c.add(count, bytes); err != nil || f.Message() == nil {
		return err
	}
	return c.message(f.Message(), value, depth+1)
}

// packedMessage checks the content of an Any.
func (c *protobufCost) packedMessage(data []byte, depth int) error {
	if err := c.add(0, len(data)); err != nil { // each level is copied
		return err
	}
	var packed anypb.Any
	if proto.Unmarshal(data, &packed) != nil {
		return errMismatch
	}
	inner, err := c.types.FindMessageByURL(packed.GetTypeUrl())
	if err != nil {
		return errAnyType
	}
	return c.message(inner.Descriptor(), packed.GetValue(), depth+1)
}

func packedCount(wire protowire.Type, data []byte) (count int) {
	for ; len(data) > 0; count++ {
		size := protowire.ConsumeFieldValue(0, wire, data)
		if size < 0 {
			break // the library reports it
		}
		data = data[size:]
	}
	return count
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}
