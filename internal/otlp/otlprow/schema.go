package otlprow

import "unicode/utf8"

// The field numbers of OTLP logs, by message.
const (
	requestResourceLogs = 1

	// ResourceLogs and ScopeLogs have the same shape.
	groupOwner     = 1 // the resource or the scope
	groupChildren  = 2
	groupSchemaURL = 3
	groupOldScopes = 1000 // where senders before OTLP 0.19 put the scopes

	resourceAttributes = 1
	resourceDropped    = 2
	resourceEntities   = 3

	entitySchemaURL       = 1
	entityType            = 2
	entityIDKeys          = 3
	entityDescriptionKeys = 4

	scopeName       = 1
	scopeVersion    = 2
	scopeAttributes = 3
	scopeDropped    = 4

	recordTime           = 1
	recordSeverityNumber = 2
	recordSeverityText   = 3
	recordBody           = 5
	recordAttributes     = 6
	recordDropped        = 7
	recordFlags          = 8
	recordTraceID        = 9
	recordSpanID         = 10
	recordObservedTime   = 11
	recordEventName      = 12

	pairKey      = 1
	pairValue    = 2
	pairKeyIndex = 3 // only for profiles

	valueStringIndex = 8 // only for profiles; the other fields of a value are its Kind

	listItems = 1
)

const (
	traceIDBytes = 16
	spanIDBytes  = 8
	// maxDepth is the deepest nesting of messages that the receiver accepts.
	maxDepth = 100
)

// fieldType is what the schema expects of a field.
type fieldType uint8

const (
	unknownField fieldType = iota
	varintField
	fixed32Field
	fixed64Field
	bytesField
	textField
	traceIDField
	spanIDField

	requestMessage
	resourceLogsMessage
	resourceMessage
	entityMessage
	scopeLogsMessage
	scopeMessage
	recordMessage
	pairMessage
	valueMessage
	arrayMessage
	mapMessage
)

var schema = [...][recordEventName + 1]fieldType{
	requestMessage:      {requestResourceLogs: resourceLogsMessage},
	resourceLogsMessage: {groupOwner: resourceMessage, groupChildren: scopeLogsMessage, groupSchemaURL: textField},
	resourceMessage:     {resourceAttributes: pairMessage, resourceDropped: varintField, resourceEntities: entityMessage},
	entityMessage:       {entitySchemaURL: textField, entityType: textField, entityIDKeys: textField, entityDescriptionKeys: textField},
	scopeLogsMessage:    {groupOwner: scopeMessage, groupChildren: recordMessage, groupSchemaURL: textField},
	scopeMessage:        {scopeName: textField, scopeVersion: textField, scopeAttributes: pairMessage, scopeDropped: varintField},
	recordMessage: {
		recordTime: fixed64Field, recordObservedTime: fixed64Field, recordSeverityNumber: varintField, recordSeverityText: textField,
		recordBody: valueMessage, recordAttributes: pairMessage, recordDropped: varintField, recordFlags: fixed32Field,
		recordTraceID: traceIDField, recordSpanID: spanIDField, recordEventName: textField,
	},
	pairMessage: {pairKey: textField, pairValue: valueMessage, pairKeyIndex: varintField},
	valueMessage: {
		String: textField, Bool: varintField, Int: varintField, Double: fixed64Field,
		Array: arrayMessage, Map: mapMessage, Bytes: bytesField, valueStringIndex: varintField,
	},
	arrayMessage: {listItems: valueMessage},
	mapMessage:   {listItems: pairMessage},
}

// checker validates messages against the schema.
type checker struct {
	requireUTF8, refuseUnknown bool
}

func (c checker) isValid(message []byte, of fieldType, depth int) bool {
	if depth > maxDepth {
		return false
	}
	types := &schema[of]
	f := fields{message: message}
	for f.next() {
		expected := unknownField
		if f.number < uint32(len(types)) {
			expected = types[f.number]
		} else if f.number == groupOldScopes && of == resourceLogsMessage {
			expected = scopeLogsMessage
		}
		var valid bool
		switch hasBytes := f.wireType == bytesType; expected {
		case unknownField:
			valid = !c.refuseUnknown
		case varintField:
			valid = f.wireType == varintType
		case fixed32Field:
			valid = f.wireType == fixed32Type
		case fixed64Field:
			valid = f.wireType == fixed64Type
		case bytesField:
			valid = hasBytes
		case textField:
			valid = hasBytes && (!c.requireUTF8 || utf8.Valid(f.bytes))
		case traceIDField:
			valid = hasBytes && (len(f.bytes) == 0 || len(f.bytes) == traceIDBytes)
		case spanIDField:
			valid = hasBytes && (len(f.bytes) == 0 || len(f.bytes) == spanIDBytes)
		default:
			valid = hasBytes && c.isValid(f.bytes, expected, depth+1)
		}
		if !valid {
			return false
		}
	}
	return !f.malformed
}
