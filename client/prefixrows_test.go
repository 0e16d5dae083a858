package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
)

func TestATruncatedPrefixReadNamesTheNextStep(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		w.Header().Set("Content-Length", "100") // but no body follows
	}))
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL, Patience: -1})
	if err != nil {
		t.Fatal(err)
	}
	var last error
	for _, err := range c.PrefixRows(t.Context(), "logs/", client.ReadOptions{}) {
		last = err
	}
	if !errors.Is(last, client.ErrCut) || !strings.Contains(last.Error(), "repeat the read") {
		t.Errorf("got %v, want ErrCut with advice", last)
	}
}
