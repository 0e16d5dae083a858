package httpapi

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestWrongJSONTypeNamesTheField(t *testing.T) {
	for line, want := range map[string]string{`{"payload":{}}`: `"payload"`, `{"payload":"","txn":1}`: `"txn"`, `[1]`: "object"} {
		err := decodeLine([]byte(line), &segment.Row{})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "text/plain") {
			t.Errorf("%s: got %v, want an error naming %s and text/plain", line, err, want)
		}
	}
}
