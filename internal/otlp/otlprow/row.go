package otlprow

import (
	"errors"
	"fmt"
)

// maxRecords bounds the text that one row becomes, because an empty record takes only two bytes.
const maxRecords = 1 << 18

// ErrNotLogs is returned for a payload that is not OTLP logs in protobuf, or that holds no record.
var ErrNotLogs = errors.New("not an OTLP log record")

// Row is a payload that holds at least one OTLP log record.
type Row struct {
	payload []byte
	records int
}

// Parse checks a payload. The row points into it.
func Parse(payload []byte) (Row, error) {
	records := 0
	for range (Row{payload: payload}).encodedRecords {
		records++
	}
	if records == 0 || !(checker{}).isValid(payload, requestMessage, 0) {
		return Row{}, ErrNotLogs
	}
	if records > maxRecords {
		return Row{}, fmt.Errorf("the row has %d OTLP log records, at most %d", records, maxRecords)
	}
	return Row{payload: payload, records: records}, nil
}

// Len returns the number of records.
func (r Row) Len() int { return r.records }

// ValidUTF8 reports whether every string in the row is valid UTF-8. If not, its JSON has U+FFFD in place of some bytes.
func (r Row) ValidUTF8() bool {
	return checker{requireUTF8: true}.isValid(r.payload, requestMessage, 0)
}

// First returns the first record, which is the only one in a row that the receiver stored.
func (r Row) First() Record {
	for record := range r.Records {
		return record
	}
	return Record{}
}

// Records yields the records in order.
func (r Row) Records(yield func(Record) bool) {
	for resources := (fields{message: r.payload}); resources.find(requestResourceLogs); {
		resource := decodeResource(resources.bytes)
		number := scopesField(resources.bytes)
		for scopes := (fields{message: resources.bytes}); scopes.find(number); {
			scope := decodeScope(scopes.bytes)
			for records := (fields{message: scopes.bytes}); records.find(groupChildren); {
				record := Record{Resource: resource, Scope: scope}
				record.decode(records.bytes)
				if !yield(record) {
					return
				}
			}
		}
	}
}

// encodedRecords yields each record's message. It is safe on a payload that was not checked.
func (r Row) encodedRecords(yield func([]byte) bool) {
	for resources := (fields{message: r.payload}); resources.find(requestResourceLogs); {
		number := scopesField(resources.bytes)
		for scopes := (fields{message: resources.bytes}); scopes.find(number); {
			for records := (fields{message: scopes.bytes}); records.find(groupChildren); {
				if !yield(records.bytes) {
					return
				}
			}
		}
	}
}

// scopesField returns the field that holds a resource's scopes. Some senders fill the old field too.
func scopesField(resourceLogs []byte) uint32 {
	if f := (fields{message: resourceLogs}); f.find(groupChildren) {
		return groupChildren
	}
	return groupOldScopes
}
