package otlprow

import "math"

// Record is a log record with its resource and scope. Absent fields are zero. Text may be invalid UTF-8.
type Record struct {
	Time, ObservedTime uint64 // nanoseconds since 1970
	// SeverityNumber and SeverityText are as sent. See also Severity.
	SeverityNumber    int32
	SeverityText      []byte
	Body              Value
	Attributes        Attributes
	DroppedAttributes uint32
	Flags             uint32
	TraceID, SpanID   []byte // 16 and 8 bytes, or nil if absent or all zeros
	EventName         []byte
	Resource          Resource
	Scope             Scope
}

// Resource describes the source of a record.
type Resource struct {
	Attributes        Attributes
	DroppedAttributes uint32
	SchemaURL         []byte
	// HasEntities reports whether AppendEntitiesJSON has anything to list.
	HasEntities bool

	service Value
}

// Scope describes the library that emitted a record.
type Scope struct {
	Name, Version     []byte
	Attributes        Attributes
	DroppedAttributes uint32
	SchemaURL         []byte

	service Value
}

// serviceKey is looked up once per resource and scope, because many records may share them.
const serviceKey = "service.name"

// Service returns service.name from the resource, the scope or the record, in the order in which the
// receiver looks for it. Its kind is Empty if there is none.
func (r *Record) Service() Value {
	if !r.Resource.service.isBlank() {
		return r.Resource.service
	}
	if !r.Scope.service.isBlank() {
		return r.Scope.service
	}
	if name := r.Attributes.Get(serviceKey); !name.isBlank() {
		return name
	}
	return Value{}
}

// UnixNano returns the record's time, otherwise its observed time, otherwise the fallback.
// Like the receiver, it ignores times after 2262.
func (r *Record) UnixNano(fallback int64) int64 {
	for _, at := range [...]uint64{r.Time, r.ObservedTime} {
		if at > 0 && at <= math.MaxInt64 {
			return int64(at)
		}
	}
	return fallback
}

func (r *Record) decode(message []byte) {
	r.Attributes = Attributes{message: message, number: recordAttributes}
	for f := (fields{message: message}); f.next(); {
		switch f.number {
		case recordTime:
			r.Time = f.integer
		case recordObservedTime:
			r.ObservedTime = f.integer
		case recordSeverityNumber:
			r.SeverityNumber = int32(f.integer)
		case recordSeverityText:
			r.SeverityText = f.bytes
		case recordBody:
			r.Body.decode(f.bytes)
		case recordDropped:
			r.DroppedAttributes = uint32(f.integer)
		case recordFlags:
			r.Flags = uint32(f.integer)
		case recordTraceID:
			r.TraceID = nilIfZero(f.bytes)
		case recordSpanID:
			r.SpanID = nilIfZero(f.bytes)
		case recordEventName:
			r.EventName = f.bytes
		}
	}
}

func nilIfZero(id []byte) []byte {
	for _, b := range id {
		if b != 0 {
			return id
		}
	}
	return nil
}

// decodeGroup returns the resource of a ResourceLogs or the scope of a ScopeLogs.
func decodeGroup(group []byte) (owner, schemaURL []byte) {
	for f := (fields{message: group}); f.next(); {
		switch f.number {
		case groupOwner:
			owner = merged(owner, f.bytes)
		case groupSchemaURL:
			schemaURL = f.bytes
		}
	}
	return owner, schemaURL
}

func decodeResource(resourceLogs []byte) Resource {
	message, schemaURL := decodeGroup(resourceLogs)
	resource := Resource{Attributes: Attributes{message: message, number: resourceAttributes}, SchemaURL: schemaURL}
	for f := (fields{message: message}); f.next(); {
		switch f.number {
		case resourceDropped:
			resource.DroppedAttributes = uint32(f.integer)
		case resourceEntities:
			resource.HasEntities = true
		}
	}
	resource.service = resource.Attributes.Get(serviceKey)
	return resource
}

func decodeScope(scopeLogs []byte) Scope {
	message, schemaURL := decodeGroup(scopeLogs)
	scope := Scope{Attributes: Attributes{message: message, number: scopeAttributes}, SchemaURL: schemaURL}
	for f := (fields{message: message}); f.next(); {
		switch f.number {
		case scopeName:
			scope.Name = f.bytes
		case scopeVersion:
			scope.Version = f.bytes
		case scopeDropped:
			scope.DroppedAttributes = uint32(f.integer)
		}
	}
	scope.service = scope.Attributes.Get(serviceKey)
	return scope
}
