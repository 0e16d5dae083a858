package export

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// The columns of --decode otlp. A destination stores only that flag, so changing them needs a new Decoding.
const (
	otlpService = iota
	otlpSeverity
	otlpSeverityNumber
	otlpBody
	otlpTraceID
	otlpSpanID
	otlpAttributes
	otlpResource
	otlpSeverityText
	otlpBodyType
	otlpEventName
	otlpFlags
	otlpObservedTime
	otlpTimeNanos
	otlpObservedNanos
	otlpDropped
	otlpScopeName
	otlpScopeVersion
	otlpScopeAttributes
	otlpScopeSchemaURL
	otlpScopeDropped
	otlpResourceSchemaURL
	otlpResourceDropped
	otlpResourceEntities
)

func otlpFields() []field {
	return []field{
		otlpService:           {name: "service", kind: StringColumn, repeats: true},
		otlpSeverity:          {name: "severity", kind: StringColumn, repeats: true},
		otlpSeverityNumber:    {name: "severity_number", kind: Int64Column},
		otlpBody:              {name: "body", kind: StringColumn},
		otlpTraceID:           {name: "trace_id", kind: StringColumn},
		otlpSpanID:            {name: "span_id", kind: StringColumn},
		otlpAttributes:        {name: "attributes", kind: StringColumn},
		otlpResource:          {name: "resource", kind: StringColumn, repeats: true},
		otlpSeverityText:      {name: "severity_text", kind: StringColumn, repeats: true},
		otlpBodyType:          {name: "body_type", kind: StringColumn, repeats: true},
		otlpEventName:         {name: "event_name", kind: StringColumn},
		otlpFlags:             {name: "flags", kind: Int64Column},
		otlpObservedTime:      {name: "observed_time", kind: TimestampColumn},
		otlpTimeNanos:         {name: "time_unix_nano", kind: Int64Column},
		otlpObservedNanos:     {name: "observed_time_unix_nano", kind: Int64Column},
		otlpDropped:           {name: "dropped_attributes_count", kind: Int64Column},
		otlpScopeName:         {name: "scope_name", kind: StringColumn, repeats: true},
		otlpScopeVersion:      {name: "scope_version", kind: StringColumn, repeats: true},
		otlpScopeAttributes:   {name: "scope_attributes", kind: StringColumn, repeats: true},
		otlpScopeSchemaURL:    {name: "scope_schema_url", kind: StringColumn, repeats: true},
		otlpScopeDropped:      {name: "scope_dropped_attributes_count", kind: Int64Column},
		otlpResourceSchemaURL: {name: "resource_schema_url", kind: StringColumn, repeats: true},
		otlpResourceDropped:   {name: "resource_dropped_attributes_count", kind: Int64Column},
		otlpResourceEntities:  {name: "resource_entity_refs", kind: StringColumn, repeats: true},
	}
}

// otlpRoots are the columns in which a --column can find its value.
func otlpRoots() []string { return []string{"attributes", "resource", "scope_attributes", "body"} }

// originCacheBytes bounds the resources and scopes that a deriver remembers.
const originCacheBytes = 128 << 10

// origin holds the columns of a resource and a scope that are not null.
type origin []struct {
	column int
	value  parquet.Value
}

func (o *origin) add(column int, value parquet.Value) {
	if !value.IsNull() {
		*o = append(*o, origin{{column, value}}...)
	}
}

func newOrigin(r *otlprow.Record) (o origin) {
	o.add(otlpService, optionalText(r.Service().AppendText(nil)))
	o.add(otlpResource, textCell(r.Resource.Attributes.AppendJSON(nil)))
	o.add(otlpResourceSchemaURL, optionalText(r.Resource.SchemaURL))
	o.add(otlpResourceDropped, optionalInt(int64(r.Resource.DroppedAttributes)))
	if r.Resource.HasEntities {
		o.add(otlpResourceEntities, textCell(r.Resource.AppendEntitiesJSON(nil)))
	}
	o.add(otlpScopeName, optionalText(r.Scope.Name))
	o.add(otlpScopeVersion, optionalText(r.Scope.Version))
	if !r.Scope.Attributes.IsEmpty() {
		o.add(otlpScopeAttributes, textCell(r.Scope.Attributes.AppendJSON(nil)))
	}
	o.add(otlpScopeSchemaURL, optionalText(r.Scope.SchemaURL))
	o.add(otlpScopeDropped, optionalInt(int64(r.Scope.DroppedAttributes)))
	return o
}

// optionalText is null for empty text, which protobuf cannot tell from a missing field.
func optionalText(text []byte) parquet.Value {
	if len(text) == 0 {
		return parquet.Value{}
	}
	return textCell(text)
}

// optionalInt is null for zero, for the same reason.
func optionalInt(n int64) parquet.Value {
	if n == 0 {
		return parquet.Value{}
	}
	return intCell(n)
}

// otlpDecoder decodes each resource and scope once, although every row repeats them.
type otlpDecoder struct {
	record      otlprow.Record
	origins     map[string]origin
	cachedBytes int

	key, latestKey []byte
	latest         origin
}

// decodeExact sets o.record. It returns nil for a row that needs its payload, or has an unusual shape.
func (o *otlpDecoder) decodeExact(payload []byte) origin {
	key, record, ok := otlprow.Split(o.key[:0], payload)
	o.key = key
	if !ok || !o.record.DecodeExact(record) {
		return nil
	}
	if !bytes.Equal(key, o.latestKey) {
		o.key, o.latestKey, o.latest = o.latestKey, key, o.lookUp(key)
	}
	return o.latest
}

func (o *otlpDecoder) lookUp(key []byte) origin {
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
		o.origins, o.cachedBytes = map[string]origin{}, 0
	}
	record := row.First()
	made := newOrigin(&record)
	o.origins[string(key)] = made
	o.cachedBytes += len(key)
	return made
}

func (d *deriver) deriveOTLP(row int, payload []byte) {
	if from := d.otlp.decodeExact(payload); from != nil {
		d.putRecord(row, &d.otlp.record, from)
	} else {
		d.putUnusualRow(row, payload)
	}
	for i := range d.sources {
		// A body that is no JSON object has no fields, which is no error.
		source := &d.sources[i]
		d.takeColumns(row, source, d.cells[source.from][row].ByteArray(), false)
	}
}

// putUnusualRow fills what columns it can, and explains why they do not replace the payload.
func (d *deriver) putUnusualRow(row int, payload []byte) {
	parsed, err := otlprow.Parse(payload)
	if err != nil {
		d.addProblem("the payload is ", err.Error())
		return
	}
	if parsed.Len() > 1 {
		d.addProblem("the payload holds ", strconv.Itoa(parsed.Len()), " OTLP log records, not one")
		return
	}
	record := parsed.First()
	d.putRecord(row, &record, newOrigin(&record))
	if parsed.HasUnknownFields() {
		d.addProblem("the record has unknown fields, which have no column")
	}
	if parsed.ValidUTF8() {
		return
	}
	d.addProblem("the record has invalid UTF-8, which is U+FFFD in the columns")
	for _, values := range d.cells {
		if v := values[row]; v.Kind() == parquet.ByteArray && !utf8.Valid(v.ByteArray()) {
			values[row] = d.keep(append(d.text, validText(string(v.ByteArray()))...))
		}
	}
}

func (d *deriver) putRecord(row int, r *otlprow.Record, from origin) {
	c := d.cells
	for i := range from {
		c[from[i].column][row] = from[i].value
	}
	if c[otlpService][row].IsNull() {
		if service := r.Service(); service.Kind != otlprow.Empty {
			c[otlpService][row] = d.keep(service.AppendText(d.text))
		}
	}
	d.putSeverity(row, r)
	d.putBody(row, r.Body)
	d.putTimes(row, r)
	if r.TraceID != nil {
		c[otlpTraceID][row] = d.keep(hex.AppendEncode(d.text, r.TraceID))
	}
	if r.SpanID != nil {
		c[otlpSpanID][row] = d.keep(hex.AppendEncode(d.text, r.SpanID))
	}
	c[otlpAttributes][row] = d.keep(r.Attributes.AppendJSON(d.text))
	c[otlpEventName][row] = optionalText(r.EventName)
	c[otlpFlags][row] = optionalInt(int64(r.Flags))
	c[otlpDropped][row] = optionalInt(int64(r.DroppedAttributes))
}

// putSeverity names the range of the level, so that one comparison finds "error", "Err" and ERROR2.
func (d *deriver) putSeverity(row int, r *otlprow.Record) {
	const levelsPerName = otlprow.Debug - otlprow.Trace
	severity := optionalText(r.SeverityText)
	d.cells[otlpSeverityText][row] = severity
	if level := r.Severity(); level != 0 {
		lowest := level - (level-otlprow.Trace)%levelsPerName
		severity = d.keep(append(d.text, lowest.String()...))
	}
	d.cells[otlpSeverity][row] = severity
	d.cells[otlpSeverityNumber][row] = optionalInt(int64(r.SeverityNumber))
}

func (d *deriver) putBody(row int, body otlprow.Value) {
	switch body.Kind {
	case otlprow.Empty:
		return
	case otlprow.String:
		d.cells[otlpBody][row] = textCell(body.Bytes())
	default:
		d.cells[otlpBody][row] = d.keep(body.AppendText(d.text))
	}
	names := [...]string{
		otlprow.String: "string", otlprow.Bool: "bool", otlprow.Int: "int", otlprow.Double: "double",
		otlprow.Array: "array", otlprow.Map: "map", otlprow.Bytes: "bytes",
	}
	d.cells[otlpBodyType][row] = d.keep(append(d.text, names[body.Kind]...))
}

func (d *deriver) putTimes(row int, r *otlprow.Record) {
	if r.Time > math.MaxInt64 {
		d.addProblem("the record's time is after the year 2262")
	} else {
		d.cells[otlpTimeNanos][row] = optionalInt(int64(r.Time))
	}
	if r.ObservedTime > math.MaxInt64 {
		d.addProblem("the record's observed time is after the year 2262")
	} else if nanos := int64(r.ObservedTime); nanos != 0 {
		d.cells[otlpObservedNanos][row] = intCell(nanos)
		d.cells[otlpObservedTime][row] = d.timeCell(time.Unix(0, nanos))
	}
}
