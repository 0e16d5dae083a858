package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/strandline/strandline/segment"
)

// jsonRow is an NDJSON row as it is written.
type jsonRow struct {
	Payload *string         `json:"payload"`
	Base64  []byte          `json:"payload_base64"`
	Time    json.RawMessage `json:"ts"`
	Txn     string          `json:"txn"`
	TxnB64  []byte          `json:"txn_base64"`
	Attributes

	// An exported row also has its old position, which is not stored.
	Stream string          `json:"stream"`
	Epoch  json.RawMessage `json:"epoch"`
	Seq    json.RawMessage `json:"seq"`
	Token  string          `json:"token"`
}

// describeJSONError replaces the decoder's messages that name Go types or give no next step.
func describeJSONError(line []byte, err error) error {
	var wrong *json.UnmarshalTypeError
	field, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
	switch {
	case startsDocument(line):
		return needsJSON{errors.New("each envelope must be a JSON object on one line (jq -c '.[]' converts an array of envelopes)")}
	case unknown:
		return needsJSON{fmt.Errorf("unknown field %.80s: an envelope stores only payload or payload_base64, ts, txn or txn_base64, and for a topic key and headers", field)}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON is incomplete; write each envelope on one line")
	case !errors.As(err, &wrong):
		return err
	case wrong.Field == "":
		return errors.New("a row must be a JSON object")
	}
	switch field := strings.TrimPrefix(wrong.Field, "Attributes."); field {
	case "offset":
		return errors.New(`"offset" must be an integer`)
	case "payload_null":
		return errors.New(`"payload_null" must be true or false`)
	default:
		return fmt.Errorf("%q must be a string", field)
	}
}

// decodeLine reads one NDJSON row, however it is written. What JSON would change silently is refused: a
// row's bytes are the client's.
func (d *Decoder) decodeLine(line []byte, row *segment.Row) error {
	if !utf8.Valid(line) {
		return errors.New("not UTF-8; use payload_base64")
	}
	var in jsonRow
	values := json.NewDecoder(bytes.NewReader(line))
	values.DisallowUnknownFields()
	if err := values.Decode(&in); errors.Is(err, io.EOF) {
		return errors.New("an empty line")
	} else if err != nil {
		return describeJSONError(line, err)
	}
	if _, err := values.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the row; send one row per line")
	}
	if err := in.bytes(row); err != nil {
		return err
	}
	if texts := in.Txn + in.Stream + in.text(); in.Payload != nil && replaced(line, *in.Payload+texts) || in.Payload == nil && replaced(line, texts) {
		return errors.New("incomplete surrogate pair; use payload_base64")
	}
	if in.Offset != nil && in.Stream == "" {
		return needsJSON{errors.New(`"offset" cannot be set: the writer assigns offsets`)}
	}
	if in.Offset = nil; in.Given() {
		if len(row.Txn) == 0 {
			row.Txn = d.Txn
		}
		if err := in.Apply(row); err != nil {
			return err
		}
	}
	if in.Time == nil || string(in.Time) == "null" || in.KafkaTimestamp != "" {
		return nil
	}
	text, err := valueText(in.Time, "ts")
	if err != nil {
		return err
	}
	return d.setTime(row, "ts", text)
}

// bytes takes payload and transaction in the one form in which each is given.
func (in *jsonRow) bytes(row *segment.Row) error {
	switch {
	case in.Payload != nil && in.Base64 != nil:
		return errors.New("use payload or payload_base64, not both")
	case in.Payload != nil:
		row.Payload = []byte(*in.Payload)
	case in.Base64 != nil:
		row.Payload = in.Base64
	case in.PayloadNull:
		row.Payload = []byte{}
	default:
		return errors.New("no payload")
	}
	if in.Txn != "" && in.TxnB64 != nil {
		return errors.New("use txn or txn_base64, not both")
	}
	row.Txn = []byte(in.Txn)
	if in.TxnB64 != nil {
		row.Txn = in.TxnB64
	}
	return nil
}

// replaced says whether decoding put more U+FFFD into text than the line has: that
// is what becomes of half a surrogate pair.
func replaced(line []byte, text string) bool {
	const mark = "\uFFFD"
	n := strings.Count(text, mark)
	if n == 0 {
		return false
	}
	line = bytes.ReplaceAll(line, []byte(`\\`), []byte(" ")) // an escaped backslash starts no escape
	return n > bytes.Count(line, []byte(mark))+bytes.Count(bytes.ToLower(line), []byte(`\ufffd`))
}

// LossyJSON reports whether decoding raw into text replaced invalid UTF-8 or half a surrogate
// pair, which makes distinct inputs equal.
func LossyJSON(raw []byte, text string) bool { return !utf8.Valid(raw) || replaced(raw, text) }
