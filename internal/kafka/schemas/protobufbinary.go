package schemas

import (
	"encoding/base64"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// descriptor returns nil unless the source is a compiled file in base64. Confluent's Python client
// registers that form, and not every registry converts it to text.
func (s source) descriptor() *descriptorpb.FileDescriptorProto {
	data, err := base64.StdEncoding.DecodeString(s.Text)
	var file descriptorpb.FileDescriptorProto
	if err != nil || (proto.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: maxDepth}).Unmarshal(data, &file) != nil {
		return nil
	}
	file.Name, file.SourceCodeInfo = &s.name, nil
	setJSONNames(file.GetMessageType())
	return &file
}

// setJSONNames is for the compiler, which reports absent names as duplicates. The output does not use them.
func setJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.GetField() {
			f.JsonName = f.Name
		}
		setJSONNames(m.GetNestedType())
	}
}

// weighDescriptor is weigh for a compiled file, or a part of one.
func weighDescriptor(m protoreflect.Message, scope int) (weight int, ok bool) {
	if _, unparsed := m.Interface().(*descriptorpb.UninterpretedOption); unparsed {
		return 0, false
	}
	for _, name := range []protoreflect.Name{"package", "name"} {
		if f := m.Descriptor().Fields().ByName(name); f != nil {
			length := len(m.Get(f).String())
			if scope += length; length > maxNameBytes {
				return 0, false
			}
		}
	}
	weight, ok = 4*tokenWeight+scope, true
	add := func(part protoreflect.Value) {
		partWeight, partOK := weighDescriptor(part.Message(), scope)
		weight, ok = weight+partWeight, ok && partOK
	}
	for f, value := range m.Range {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range value.List().Len() {
				add(value.List().Get(i))
			}
		case !f.IsMap():
			add(value)
		}
	}
	return weight, ok
}
