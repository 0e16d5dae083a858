package rowformat

import "errors"

var errNotObject = errors.New("the payload is JSON, but not an object")

// FieldReader finds the values of several dotted paths in one pass over each JSON object.
type FieldReader struct{ searches []fieldSearch }

// NewFieldReader takes paths that CheckPath accepts.
func NewFieldReader(paths []string) *FieldReader {
	r := &FieldReader{}
	for _, path := range paths {
		r.searches = append(r.searches, fieldSearch{path: path})
	}
	return r
}

// Read reports whether a payload is a JSON object. It skips a byte order mark, and in the value of a
// Kafka record also the header of a schema registry.
func (r *FieldReader) Read(payload []byte, partition bool) bool {
	for i := range r.searches {
		r.searches[i].found, r.searches[i].longest = nil, 0
	}
	if partition {
		payload = withoutSchemaID(payload)
	}
	return scanObject(trimBOM(payload), r.searches)
}

// WhyNoObject explains a payload that Read refused.
func WhyNoObject(payload []byte) error {
	if validJSON(trimBOM(payload)) {
		return errNotObject
	}
	return errNotJSON
}

// Field returns the value of the ith path after a successful Read. It is nil if the field is missing or null.
func (r *FieldReader) Field(i int) Field {
	value := r.searches[i].found
	if value == nil || value[0] == 'n' {
		return nil
	}
	return value
}
