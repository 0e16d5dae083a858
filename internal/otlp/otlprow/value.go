package otlprow

import (
	"encoding/base64"
	"math"
)

// Kind is the type of a value.
type Kind uint8

// The kinds are numbered like the fields of OTLP's AnyValue.
const (
	Empty Kind = iota
	String
	Bool
	Int
	Double
	Array
	Map
	Bytes
)

// Value is a body, or the value of an attribute.
type Value struct {
	Kind    Kind
	integer uint64
	bytes   []byte
}

// Bytes returns the content of a String or of Bytes, and nil for other kinds.
func (v Value) Bytes() []byte {
	if v.Kind != String && v.Kind != Bytes {
		return nil
	}
	return v.bytes
}

// AppendText appends a string unchanged, bytes in base64, nothing for Empty, and other values as JSON.
// NaN and the infinities have no quotes.
func (v Value) AppendText(dst []byte) []byte {
	switch v.Kind {
	case Empty:
		return dst
	case String:
		return append(dst, v.bytes...)
	case Bytes:
		return base64.StdEncoding.AppendEncode(dst, v.bytes)
	case Double:
		return appendDouble(dst, math.Float64frombits(v.integer))
	default:
		return v.AppendJSON(dst)
	}
}

// isBlank reports whether AppendText appends nothing.
func (v Value) isBlank() bool {
	return v.Kind == Empty || (v.Kind == String || v.Kind == Bytes) && len(v.bytes) == 0
}

// decode keeps the last alternative that is set, as protobuf requires.
func (v *Value) decode(message []byte) {
	for f := (fields{message: message}); f.next(); {
		switch {
		case f.number < valueStringIndex:
			*v = Value{Kind: Kind(f.number), integer: f.integer, bytes: f.bytes}
		case f.number == valueStringIndex:
			*v = Value{}
		}
	}
}

// Attributes are keys with values, in the order in which they were sent. A key may occur more than once.
type Attributes struct {
	message []byte
	number  uint32 // of the field of message that holds them
}

// All yields each key with its value.
func (a Attributes) All(yield func(key []byte, value Value) bool) {
	for pairs := (fields{message: a.message}); pairs.find(a.number); {
		if !yield(decodePair(pairs.bytes)) {
			return
		}
	}
}

func decodePair(message []byte) (key []byte, value Value) {
	for f := (fields{message: message}); f.next(); {
		switch f.number {
		case pairKey:
			key = f.bytes
		case pairValue:
			value.decode(f.bytes)
		}
	}
	return key, value
}

// Get returns the first value of a key. Its kind is Empty if there is none.
func (a Attributes) Get(key string) Value {
	for name, value := range a.All {
		if string(name) == key {
			return value
		}
	}
	return Value{}
}

// IsEmpty reports whether there are no attributes.
func (a Attributes) IsEmpty() bool {
	pairs := fields{message: a.message}
	return !pairs.find(a.number)
}

// Encoded returns the bytes that the attributes are read from. Resources or scopes for which they are
// equal have the same attributes, so a caller can reuse the JSON of the previous row.
func (a Attributes) Encoded() []byte { return a.message }
