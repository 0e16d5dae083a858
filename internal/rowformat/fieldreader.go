package rowformat

import (
	"errors"
	"strings"
)

var errNotObject = errors.New("the payload is JSON, but not an object")

// fewPaths is how many paths are compared with every member. For more, a second pass with a map is faster.
const fewPaths = 16

// FieldReader finds the values of several dotted paths in each JSON object.
type FieldReader struct {
	searches []fieldSearch
	// byName has the searches whose path can start with a member's name. It is nil for few paths.
	byName map[string][]*fieldSearch
}

// NewFieldReader takes paths that CheckPath accepts.
func NewFieldReader(paths []string) *FieldReader {
	r := &FieldReader{}
	for _, path := range paths {
		r.searches = append(r.searches, fieldSearch{path: path, members: make(pathMembers, strings.Count(path, ".")+1)})
	}
	if len(paths) <= fewPaths {
		return r
	}
	r.byName = map[string][]*fieldSearch{}
	for i, name := range paths {
		for end := len(name); end >= 0; end = strings.LastIndexByte(name, '.') {
			name = name[:end]
			r.byName[name] = append(r.byName[name], &r.searches[i])
		}
	}
	return r
}

// Read reports whether a payload is a JSON object. It skips a byte order mark, and in the value of a
// Kafka record also the header of a schema registry.
func (r *FieldReader) Read(payload []byte, partition bool) bool {
	for i := range r.searches {
		clear(r.searches[i].members)
	}
	if partition {
		payload = withoutSchemaID(payload)
	}
	object := trimBOM(payload)
	if r.byName == nil {
		return scanObject(object, r.searches)
	}
	if !scanObject(object, nil) {
		return false
	}
	for name, value, rest := nextMember(object); value != nil; name, value, rest = nextMember(rest) {
		for _, s := range r.byName[string(name)] {
			s.offer(name, value)
		}
	}
	return true
}

// WhyNoObject explains a payload that Read refused.
func WhyNoObject(payload []byte) error {
	if validJSON(trimBOM(payload)) {
		return errNotObject
	}
	return errNotJSON
}

// Field returns the value of the ith path after a successful Read. It is nil if the field is missing or
// null. A path that has no value because it meets an array or a scalar other than null is an error.
func (r *FieldReader) Field(i int) (Field, error) {
	value, obstacle := r.searches[i].members.resolve(r.searches[i].path)
	if obstacle != nil {
		return nil, errors.New("a value on the path is " + obstacle.kind() + ", not an object")
	}
	if value == nil || value[0] == 'n' {
		return nil, nil
	}
	return value, nil
}

// pathMembers holds the members of one object with which a path can start. The index is the number of
// dots in the member's name, so a later duplicate replaces an earlier one before either is entered.
type pathMembers []Field

func (m pathMembers) offer(path string, name, value []byte) {
	n := len(name)
	if n > len(path) || string(name) != path[:n] {
		return
	}
	if n == len(path) {
		m[len(m)-1] = value
	} else if path[n] == '.' {
		m[strings.Count(path[:n], ".")] = value
	}
}

// resolve prefers the longest name that leads to a value. If none does, it returns any obstacle on the path.
func (m pathMembers) resolve(path string) (value, obstacle Field) {
	if whole := m[len(m)-1]; whole != nil {
		return whole, nil
	}
	dot := len(path)
	for i := len(m) - 2; i >= 0; i-- {
		dot = strings.LastIndexByte(path[:dot], '.')
		found, blocked := enter(m[i], path[dot+1:], len(m)-1-i)
		if found != nil {
			return found, nil
		}
		if blocked != nil {
			obstacle = blocked
		}
	}
	return nil, obstacle
}

// enter resolves a path with a number of names inside a value, which may be missing.
func enter(outer Field, path string, names int) (value, obstacle Field) {
	switch {
	case outer == nil || outer[0] == 'n':
		return nil, nil
	case outer[0] != '{':
		return nil, outer
	case names == 1:
		return lookup(outer, path), nil
	}
	var space [maxPathDepth]Field
	m := pathMembers(space[:names])
	for name, inner, rest := nextMember(outer); inner != nil; name, inner, rest = nextMember(rest) {
		m.offer(path, name, inner)
	}
	return m.resolve(path)
}
