package rowformat

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// noTime marks a row that gets the writer's time.
const noTime = localtier.NoTime

// ErrAmbiguous means that Detect could not tell events from envelopes.
var ErrAmbiguous = errors.New("the format is ambiguous")

// ErrNeedsJSON matches errors about input that the JSON format would read. Callers add the advice,
// because a flag and a query parameter are spelled differently.
var ErrNeedsJSON = errors.New("the input needs the json format")

// needsJSON makes an error match ErrNeedsJSON without changing its text.
type needsJSON struct{ error }

func (needsJSON) Is(target error) bool { return target == ErrNeedsJSON }

// Decoder turns the records of one input into rows.
type Decoder struct {
	Format Format
	// Detect means that Format was inferred from a content type. Envelope then also accepts input
	// that consists of events without a payload field, and JSON refuses exported rows.
	Detect bool
	// KeyField and TimeField are dotted paths into records, which must then be JSON objects.
	KeyField, TimeField string
	// DefaultKey is the Key of a record whose KeyField names no valid stream. With it, a record whose
	// TimeField is unusable gets no time. If it is empty, both are errors.
	DefaultKey string
	// Txn is given to rows that have none.
	Txn []byte

	// Key is the last record's KeyField. Without a KeyField it is left unchanged.
	Key []byte
	// AssumedUTC is set once a TimeField or an envelope's ts had no zone.
	AssumedUTC bool
	// Unrouted and Untimed are the records that got DefaultKey, and no time.
	Unrouted, Untimed Fallback

	place             Place // of the current record
	events, envelopes bool  // what Detect has seen
}

// Splitter returns a splitter for the decoder's input.
func (d *Decoder) Splitter() Splitter {
	return Splitter{Format: d.Format, Objects: d.Format == Envelope || d.KeyField != "" || d.TimeField != ""}
}

// DecodeRecord is Decode for a record whose place FallbackWarning can then name.
func (d *Decoder) DecodeRecord(record Record, row *segment.Row) (ok bool, err error) {
	d.place = record.Place()
	return d.Decode(record.Data, row)
}

// Decode fills row from a record, which it may change and refer to. ok is false if the record is
// no row: a blank line in JSON input, or the end marker of an export. A row without a time gets
// localtier.NoTime.
func (d *Decoder) Decode(record []byte, row *segment.Row) (ok bool, err error) {
	*row = segment.Row{Time: noTime, Payload: record, Txn: d.Txn}
	fields := d.KeyField != "" || d.TimeField != ""
	if d.Format == Raw || d.Format == Lines && !fields {
		return true, nil
	}
	row.Payload = trimBOM(record)
	text := trimLineEnd(row.Payload)
	if len(text) == 0 || d.Format == Envelope && (d.envelopes || !d.Detect) && string(text) == `{"end":true}` {
		return false, nil
	}
	if fields {
		if err := d.readFields(text, row); err != nil {
			return false, err
		}
	}
	switch d.Format {
	case Envelope:
		err = d.envelope(text, row)
	case JSON:
		err = d.value(row, fields)
	default:
	}
	return err == nil, err
}

// trimLineEnd is bytes.TrimRight, which would build its set of bytes for every row.
func trimLineEnd(b []byte) []byte {
	for len(b) > 0 && b[len(b)-1] != '\n' && isSpace(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b
}

// checkRecord requires a JSON object.
func (d *Decoder) checkRecord(text []byte) error {
	err := checkObject(text)
	if err != nil && d.Format != JSON && startsDocument(text) {
		return needsJSON{errors.New("not a JSON object, but an array or the start of a value that spans lines")}
	}
	return err
}

func (d *Decoder) readFields(object []byte, row *segment.Row) error {
	fields := [...]fieldSearch{{path: d.KeyField}, {path: d.TimeField}}
	wanted := fields[:]
	if d.TimeField == "" {
		wanted = fields[:1]
	}
	if !scanObject(object, wanted) {
		return d.checkRecord(object)
	}
	if d.KeyField != "" {
		if err := d.setKey(fields[0].found); err != nil {
			return err
		}
	}
	if d.TimeField == "" {
		return nil
	}
	return d.fallBack(&d.Untimed, d.setFieldTime(row, fields[1].found))
}

func (d *Decoder) setTime(row *segment.Row, field string, text []byte) (err error) {
	var t time.Time
	assumedUTC := false
	// RFC 3339 is parsed without an allocation. Other forms must not pay for its error value.
	if n := len(time.DateOnly); len(text) <= n || text[n] != 'T' || t.UnmarshalText(text) != nil {
		t, assumedUTC, err = timetext.ParseTime(string(text))
	}
	if err == nil {
		row.Time, err = rowTime(t)
	}
	if err != nil {
		return fmt.Errorf("field %q is %.64q: %w", field, text, err)
	}
	d.AssumedUTC = d.AssumedUTC || assumedUTC
	return nil
}

func rowTime(t time.Time) (int64, error) {
	if nanos := t.UnixNano(); nanos != noTime && time.Unix(0, nanos).Equal(t) {
		return nanos, nil
	}
	return noTime, errors.New("must be between the years 1678 and 2262")
}

// value validates a JSON payload. One that spans lines is compacted, so that it reads back as a line.
func (d *Decoder) value(row *segment.Row, validated bool) (err error) {
	if bytes.IndexByte(row.Payload, '\n') >= 0 || !validated && !validJSON(row.Payload) {
		if row.Payload, err = compact(row.Payload); err != nil {
			return err
		}
	}
	if d.Detect && !d.events && skipSpace(row.Payload)[0] == '{' && shapeOf(row.Payload).exported() {
		return fmt.Errorf("%w: this is an exported row", ErrAmbiguous)
	}
	d.events = true
	return nil
}

func (d *Decoder) envelope(line []byte, row *segment.Row) (err error) {
	switch {
	case plainLine(line, row):
		d.envelopes = true
	case d.Detect:
		err = d.detect(line, row)
	default:
		err = d.decodeLine(line, row)
	}
	if len(row.Txn) == 0 {
		row.Txn = d.Txn
	}
	switch {
	case err != nil:
		return err
	case d.events && d.envelopes:
		return fmt.Errorf("%w: only some lines have a payload field", ErrAmbiguous)
	case d.envelopes && d.TimeField != "":
		return fmt.Errorf("%w: the line is an envelope, but a time field applies to events", ErrAmbiguous)
	}
	return nil
}

// detect decodes a line that is either an event or an envelope. It never drops a field of an event.
func (d *Decoder) detect(line []byte, row *segment.Row) error {
	if err := d.checkRecord(line); err != nil {
		return err
	}
	s := shapeOf(line)
	if !s.payload {
		d.events, row.Payload = true, bytes.TrimSuffix(row.Payload, []byte{'\r'})
		return nil
	}
	if !s.exported() && (s.stream || s.epoch || s.seq || s.token) {
		return fmt.Errorf("%w: the line has a payload field, and other fields that would not be stored", ErrAmbiguous)
	}
	if err := d.decodeLine(line, row); err != nil {
		return fmt.Errorf("%w: the line has a payload field but is not an envelope: %w", ErrAmbiguous, err)
	}
	d.envelopes = true
	return nil
}

// shape records which of an exported row's fields an object has.
type shape struct{ payload, stream, epoch, seq, token bool }

func (s shape) exported() bool { return s.payload && s.stream && s.epoch && s.seq }

// shapeOf ignores case, as the envelope decoder does.
func shapeOf(object []byte) (s shape) {
	for name, value, rest := nextMember(object); value != nil; name, value, rest = nextMember(rest) {
		is := func(field string) bool { return bytes.EqualFold(name, []byte(field)) }
		s.payload = s.payload || is("payload") || is("payload_base64") || is("payload_null")
		s.stream = s.stream || is("stream")
		s.epoch = s.epoch || is("epoch")
		s.seq = s.seq || is("seq")
		s.token = s.token || is("token")
	}
	return s
}
