package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAppendOptionsParseTheQueryOnce(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/v1/streams/s/rows?ack=local&producer=p&sequence=1&format=lines", nil)
	parse := testing.AllocsPerRun(1000, func() { r.Form = r.URL.Query() })
	options := testing.AllocsPerRun(1000, func() {
		q := r.URL.Query()
		_, err := appendOptionsOf(r, q)
		if err == nil {
			_, err = decoderOf(r, q)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if options >= 1.5*parse {
		t.Errorf("reading the options takes %v allocations, and parsing the query %v", options, parse)
	}
}
