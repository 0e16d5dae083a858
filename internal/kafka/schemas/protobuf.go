package schemas

import (
	"context"
	"encoding/binary"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// rootFile is the name of the schema that a record names by its ID.
const rootFile = "(root).proto"

type protobufSchema struct {
	file  protoreflect.FileDescriptor
	types *dynamicpb.Types // of the file and its imports
}

func compileProtobuf(sources []source) (func([]byte) ([]byte, error), error) {
	texts := builtinImports()
	for _, s := range sources {
		texts[s.name] = s.Text
	}
	resolver := protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			return protocompile.SearchResult{}, errReference
		}
		if file := (source{name: name, Text: text}).descriptor(); file != nil {
			return protocompile.SearchResult{Proto: file}, nil
		}
		return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
	})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver), MaxParallelism: 1}
	// Cancelling would not stop the compiler's goroutine, but would let another compilation start.
	compiled, err := compiler.Compile(context.Background(), rootFile)
	var files protoregistry.Files
	if err != nil || register(&files, compiled[0]) != nil {
		return nil, errBadSchema
	}
	return protobufSchema{compiled[0], dynamicpb.NewTypes(&files)}.toJSON, nil
}

func register(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := register(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	return files.RegisterFile(file)
}

func (s protobufSchema) toJSON(data []byte) ([]byte, error) {
	descriptor, data := s.selectMessage(data)
	if descriptor == nil {
		return nil, errMismatch
	}
	cost := protobufCost{types: s.types}
	if err := cost.message(descriptor, data, 0); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if (proto.UnmarshalOptions{AllowPartial: true, Resolver: s.types}).Unmarshal(data, message) != nil {
		return nil, errMismatch
	}
	text, err := protojson.MarshalOptions{AllowPartial: true, UseProtoNames: true, EmitDefaultValues: true, Resolver: s.types}.Marshal(message)
	if err != nil {
		return nil, errMismatch
	} else if len(text) > maxTextBytes {
		return nil, errTooLarge
	}
	return compactJSON(text) // the library varies its spaces on purpose
}

// selectMessage reads the message indexes: a count, then a path through nested declarations.
// An empty path means the first message. It returns nil if there is no such message.
func (s protobufSchema) selectMessage(data []byte) (selected protoreflect.MessageDescriptor, rest []byte) {
	count, n := binary.Varint(data)
	if n <= 0 {
		return nil, nil
	}
	data, messages := data[n:], s.file.Messages()
	if count == 0 {
		return declaredMessage(messages, 0), data
	}
	for range count {
		index, n := binary.Varint(data)
		if selected = declaredMessage(messages, index); n <= 0 || selected == nil {
			return nil, nil
		}
		data, messages = data[n:], selected.Messages()
	}
	return selected, data
}

func declaredMessage(messages protoreflect.MessageDescriptors, index int64) protoreflect.MessageDescriptor {
	if index < 0 || index >= int64(messages.Len()) {
		return nil
	}
	// Serializers and registries differ in whether the entry types of maps count, and where they are.
	for i := range int(index) + 1 {
		if messages.Get(i).IsMapEntry() {
			return onlyMessage(messages)
		}
	}
	return messages.Get(int(index))
}

// onlyMessage returns nil unless exactly one message is not the entry type of a map.
func onlyMessage(messages protoreflect.MessageDescriptors) (only protoreflect.MessageDescriptor) {
	for i := range messages.Len() {
		if messages.Get(i).IsMapEntry() {
			continue
		}
		if only != nil {
			return nil
		}
		only = messages.Get(i)
	}
	return only
}
