package otlpconvert

import (
	"bytes"
	"slices"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"google.golang.org/protobuf/encoding/protowire"
)

// nested wraps text in one field for each number, the outermost first.
func nested(text string, path ...protowire.Number) []byte {
	message := []byte(text)
	for _, number := range slices.Backward(path) {
		message = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), message)
	}
	return message
}

func TestJSONMatchesAnExportRequest(t *testing.T) {
	current := nested("disk full", 1, 2, 2, 5, 1)
	for name, payload := range map[string][]byte{
		"current field":    current,
		"deprecated field": slices.Concat(current, nested("old", 1, 1000, 2, 5, 1)),
	} {
		request := plogotlp.NewExportRequest()
		if err := request.UnmarshalProto(payload); err != nil {
			t.Fatal(err)
		}
		want, err := request.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		got, err := JSON(payload)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, want)
		}
	}
}

func TestJSONRefusesOtherPayloads(t *testing.T) {
	for _, payload := range [][]byte{nil, []byte("plain text"), nested("", 1, 2)} {
		if text, err := JSON(payload); err == nil {
			t.Errorf("%q was converted to %s", payload, text)
		}
	}
}

func TestJSONIsValidUTF8(t *testing.T) {
	text, err := JSON(nested("5 \xe2\x82", 1, 2, 2, 5, 1))
	if err != nil || !bytes.Contains(text, []byte("\"5 \ufffd\"")) {
		t.Errorf("%q, %v", text, err)
	}
}
