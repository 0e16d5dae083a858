package gcsstore_test

import (
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/selftest/storebench"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

func TestBenchStoreByURL(t *testing.T) {
	effort.Large(t)
	bucket := gcstest.New()
	server := httptest.NewServer(bucket)
	defer server.Close()
	url := "gs://logs/prod?endpoint=" + server.URL
	scheme, _ := objstore.LookupScheme("gs")
	d, err := scheme.Open(t.Context(), url, nil)
	if err != nil || d.Name() != url {
		t.Fatal(d, err)
	}
	store, err := objstore.New(d, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	bare, err := storebench.Bare(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	// The client with the defaults sends no checksums, which this server requires.
	report, err := storebench.Run(t.Context(), store, storebench.Options{Quick: true, Rounds: 1, Bare: bare[:1], Only: regexp.MustCompile(`(B|keys) x1$`)})
	if err != nil || len(report.Cells) != 7 || bare[0].Requests() == 0 {
		t.Errorf("%d cases and %d bare requests: %v", len(report.Cells), bare[0].Requests(), err)
	}
}
