package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// maxHeaders bounds the memory that one envelope takes to decode.
const maxHeaders = 1 << 16

// Attributes are the fields that an envelope has for a row of a partition. An absent key is null.
type Attributes struct {
	Offset      *int64  `json:"offset,omitempty"` // ignored in an append
	Key         *string `json:"key,omitempty"`
	KeyB64      []byte  `json:"key_base64,omitempty"`
	Headers     Headers `json:"headers,omitempty"`
	PayloadNull bool    `json:"payload_null,omitempty"`
	// KafkaTimestamp is set only if the row's time cannot hold it. It is text, because JavaScript would round it.
	KafkaTimestamp string `json:"kafka_timestamp,omitempty"`
}

// Headers are a record's headers, in order.
type Headers []Header

// Header is one of them. An absent value is null.
type Header struct {
	Key      *string `json:"key,omitempty"`
	KeyB64   []byte  `json:"key_base64,omitempty"`
	Value    *string `json:"value,omitempty"`
	ValueB64 []byte  `json:"value_base64,omitempty"`
}

var errHeaders = fmt.Errorf(`"headers" must be a list of at most %d objects like {"key":"name","value":"text"}`, maxHeaders)

// UnmarshalJSON stops at maxHeaders.
func (hs *Headers) UnmarshalJSON(text []byte) error {
	list := json.NewDecoder(bytes.NewReader(text))
	list.DisallowUnknownFields()
	if start, err := list.Token(); err != nil || start != nil && start != json.Delim('[') {
		return errHeaders
	}
	for *hs = nil; list.More(); {
		var h Header
		if len(*hs) == maxHeaders || list.Decode(&h) != nil || h.Key == nil && h.KeyB64 == nil {
			return errHeaders
		}
		*hs = append(*hs, h)
	}
	return nil
}

// AttributesOf returns the attributes of a row whose Txn is explicit, and its native transaction ID.
// Any other row has no attributes.
func AttributesOf(row segment.Row) (a Attributes, txn []byte) {
	r, ok := topic.FromExplicit(row)
	if !ok {
		return a, row.Txn
	}
	a = Attributes{Offset: new(r.Offset), PayloadNull: r.Value == nil}
	if r.Distant != 0 {
		a.KafkaTimestamp = strconv.FormatInt(r.Distant, 10)
	}
	a.Key, a.KeyB64 = textOrBase64(r.Key)
	for _, h := range r.Headers {
		var out Header
		out.Key, out.KeyB64 = textOrBase64([]byte(h.Key))
		out.Value, out.ValueB64 = textOrBase64(h.Value)
		a.Headers = append(a.Headers, out)
	}
	return a, r.Txn
}

func textOrBase64(b []byte) (*string, []byte) {
	if b != nil && utf8.Valid(b) {
		return new(string(b)), nil
	}
	return nil, b
}

// Given reports whether there is anything to store.
func (a *Attributes) Given() bool {
	return a.Key != nil || a.KeyB64 != nil || len(a.Headers) > 0 || a.PayloadNull || a.KafkaTimestamp != ""
}

// Apply makes a row's Txn explicit, with these attributes. A KafkaTimestamp also sets its time.
func (a *Attributes) Apply(row *segment.Row) (err error) {
	r := topic.Native(*row)
	if r.Offset = 0; a.Offset != nil {
		r.Offset = *a.Offset
	}
	if a.PayloadNull {
		if r.Value = nil; len(row.Payload) > 0 {
			return errors.New(`with "payload_null", the payload must be empty`)
		}
	}
	if a.KafkaTimestamp != "" {
		millis, err := strconv.ParseInt(a.KafkaTimestamp, 10, 64)
		r.SetTimestamp(millis)
		if err != nil || r.Distant == 0 {
			return errors.New(`"kafka_timestamp" must be a 64-bit number of milliseconds outside the years 1678 to 2262; use "ts" for other times`)
		}
		row.Time = r.Time
	}
	r.Key, err = oneOf("key", a.Key, a.KeyB64)
	for _, h := range a.Headers {
		key, keyErr := oneOf("a header's key", h.Key, h.KeyB64)
		value, valueErr := oneOf("a header's value", h.Value, h.ValueB64)
		if keyErr != nil || valueErr != nil {
			return errors.Join(keyErr, valueErr)
		}
		r.Headers = append(r.Headers, topic.Header{Key: string(key), Value: value})
	}
	row.Txn = r.Explicit()
	return err
}

func oneOf(name string, text *string, decoded []byte) ([]byte, error) {
	switch {
	case text == nil:
		return decoded, nil
	case decoded != nil:
		return nil, fmt.Errorf("give %s as text or in base64, not both", name)
	}
	return []byte(*text), nil
}

// text joins the strings, for the check that decoding changed none.
func (a *Attributes) text() string {
	var b strings.Builder
	add := func(s *string) {
		if s != nil {
			b.WriteString(*s)
		}
	}
	add(a.Key)
	for _, h := range a.Headers {
		add(h.Key)
		add(h.Value)
	}
	return b.String()
}
