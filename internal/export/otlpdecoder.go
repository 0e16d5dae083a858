package export

import (
	"bytes"
	"slices"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// originCacheBytes bounds the resources and scopes that a deriver remembers.
const originCacheBytes = 128 << 10

// origin holds the columns of a resource and a scope.
type origin struct {
	texts                         []originText // those that are not null
	resourceDropped, scopeDropped uint32
}

type originText struct {
	column int
	text   []byte
}

func newOrigin(r *otlprow.Record) *origin {
	texts := []originText{
		{otlpService, r.Service().AppendText(nil)},
		{otlpResource, r.Resource.Attributes.AppendJSON(make([]byte, 0, len(r.Resource.Attributes.Encoded())+len("{}")))},
		{otlpResourceSchemaURL, r.Resource.SchemaURL},
		{otlpScopeName, r.Scope.Name},
		{otlpScopeVersion, r.Scope.Version},
		{otlpScopeSchemaURL, r.Scope.SchemaURL},
	}
	texts = slices.DeleteFunc(texts, func(t originText) bool { return len(t.text) == 0 })
	if r.Resource.HasEntities {
		texts = append(texts, originText{otlpResourceEntities, r.Resource.AppendEntitiesJSON(nil)})
	}
	if !r.Scope.Attributes.IsEmpty() {
		texts = append(texts, originText{otlpScopeAttributes, r.Scope.Attributes.AppendJSON(nil)})
	}
	return &origin{texts: texts, resourceDropped: r.Resource.DroppedAttributes, scopeDropped: r.Scope.DroppedAttributes}
}

// otlpDecoder decodes each resource and scope once, although every row repeats them.
type otlpDecoder struct {
	origins     map[string]*origin
	cachedBytes int

	key, latestKey []byte
	latest         *origin

	// All rows share these names, which lets the encoders recognise repeats.
	severities [][]byte
	bodyTypes  [][]byte
}

const levelsPerSeverity = otlprow.Debug - otlprow.Trace

func newOTLPDecoder() *otlpDecoder {
	o := &otlpDecoder{bodyTypes: [][]byte{
		otlprow.String: []byte("string"), otlprow.Bool: []byte("bool"), otlprow.Int: []byte("int"), otlprow.Double: []byte("double"),
		otlprow.Array: []byte("array"), otlprow.Map: []byte("map"), otlprow.Bytes: []byte("bytes"),
	}}
	for level := otlprow.Trace; level <= otlprow.Fatal; level += levelsPerSeverity {
		o.severities = append(o.severities, []byte(level.String()))
	}
	return o
}

// split returns a nil origin for a row that needs its payload, or has an unusual shape.
func (o *otlpDecoder) split(payload []byte) (from *origin, record []byte) {
	key, record, ok := otlprow.Split(o.key[:0], payload)
	o.key = key
	if !ok {
		return nil, nil
	}
	if !bytes.Equal(key, o.latestKey) {
		o.key, o.latestKey, o.latest = o.latestKey, key, o.lookUp(key)
	}
	return o.latest, record
}

func (o *otlpDecoder) lookUp(key []byte) *origin {
	if known, ok := o.origins[string(key)]; ok {
		return known
	}
	row, err := otlprow.Parse(bytes.Clone(key))
	if err != nil {
		return nil
	}
	if !row.ValidUTF8() || row.HasUnknownFields() {
		return nil
	}
	if o.origins == nil || o.cachedBytes > originCacheBytes {
		o.origins, o.cachedBytes = map[string]*origin{}, 0
	}
	record := row.First()
	made := newOrigin(&record)
	o.origins[string(key)] = made
	o.cachedBytes += len(key)
	return made
}
