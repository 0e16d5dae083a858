package schemas

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/twmb/avro"
)

// avroType is a node of a schema whose names are resolved. It can be part of a cycle.
type avroType struct {
	kind, logical string
	size, scale   int
	names         []string    // of fields or symbols
	children      []*avroType // fields, branches, or the one type of items or values
}

func compileAvro(ctx context.Context, sources []source) (func([]byte) ([]byte, error), error) {
	var known avro.SchemaCache
	var parsed *avro.Schema
	anyName := avro.WithLaxNames(func(string) error { return nil }) // some registries accept hyphens
	for _, s := range sources {
		text, ok := forDecoding(s.Text)
		if !ok || ctx.Err() != nil {
			return nil, errLargeSchema
		}
		var err error
		if parsed, err = known.Parse(text, anyName); err != nil {
			return nil, errBadSchema
		}
	}
	root := avroNames{}.resolve(parsed.Root(), "")
	return func(data []byte) ([]byte, error) { return avroToJSON(root, data) }, nil
}

// jsonMember matches a string. If that is a key, it also matches the colon and a string value.
var jsonMember = regexp.MustCompile(`(` + stringPattern + `)(\s*:\s*(` + stringPattern + `)?)?`)

// forDecoding hides the attributes that only schema evolution needs, because nested defaults can
// expand exponentially, and old schemas often have invalid ones. It also refuses very long names.
func forDecoding(text string) (_ string, ok bool) {
	if !json.Valid([]byte(text)) {
		return text, true // the parser reports it
	}
	ok = true
	text = jsonMember.ReplaceAllStringFunc(text, func(member string) string {
		parts := jsonMember.FindStringSubmatch(member)
		var key string
		if parts[2] == "" || json.Unmarshal([]byte(parts[1]), &key) != nil {
			return member
		}
		switch strings.ToLower(key) {
		case "default", "aliases":
			return `"unused-` + member[1:]
		case "name", "namespace":
			ok = ok && len(parts[3]) <= maxNameBytes
		}
		return member
	})
	return text, ok
}

// avroNames has the named types by their full names.
type avroNames map[string]*avroType

// named returns an empty type if the definition comes later.
func (names avroNames) named(full string) *avroType {
	if names[full] == nil {
		names[full] = &avroType{}
	}
	return names[full]
}

func fullName(name, namespace string) string {
	if strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

func (names avroNames) resolve(n *avro.SchemaNode, namespace string) *avroType {
	t := &avroType{}
	switch n.Type {
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string", "array", "map", "union":
	case "record", "error", "enum", "fixed":
		full := fullName(n.Name, n.Namespace)
		t, namespace = names.named(full), full[:strings.LastIndex(full, ".")]
	default:
		full := fullName(n.Type, namespace)
		if global := names["."+n.Type]; names[full] == nil && global != nil {
			return global
		}
		return names.named(full)
	}
	*t = avroType{kind: n.Type, logical: n.LogicalType, size: n.Size, scale: n.Scale}
	add := func(child *avro.SchemaNode) { t.children = append(t.children, names.resolve(child, namespace)) }
	switch n.Type {
	case "enum":
		t.names = n.Symbols
	case "array":
		add(n.Items)
	case "map":
		add(n.Values)
	case "union":
		for i := range n.Branches {
			add(&n.Branches[i])
		}
	case "record", "error":
		for i := range n.Fields {
			t.names = append(t.names, n.Fields[i].Name)
			add(&n.Fields[i].Type)
		}
	}
	return t
}
