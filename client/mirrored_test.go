package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOlderWriterRefusesMirrored(t *testing.T) {
	t.Parallel()
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = fmt.Fprintf(w, `{"code":"invalid-request","detail":"bad request: ack=%s: use local or shared"}`, r.URL.Query().Get("ack"))
	}))
	defer older.Close()
	c, err := New(Config{URL: older.URL, HTTP: older.Client()})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Append(t.Context(), "s", rowsOf("one"), AppendOptions{Ack: AckMirrored})
	if p, ok := errors.AsType[*Problem](err); !ok || p.Code != "invalid-request" || !strings.Contains(p.Detail, older.URL) {
		t.Errorf("got %v, want a refusal that names the writer", err)
	}
}
