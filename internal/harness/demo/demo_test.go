package main

import (
	"bytes"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

// TestDemo is `make demo` on the whole corpus and a directory as bucket. Without EXHAUSTIVE=1 it
// takes a twentieth of the corpus.
func TestDemo(t *testing.T) {
	effort.Large(t)
	t.Parallel()
	dir := t.TempDir()
	runDemo(t, dir, fileBackend(dir), func(i int, _ *pkg) bool { return effort.Exhaustive() || i%20 == 0 })
}

// TestDemoMinio is `make demo STORE=minio` on a sixth of the corpus.
func TestDemoMinio(t *testing.T) {
	effort.Large(t)
	t.Parallel()
	dir := t.TempDir()
	back, done, err := minioBackend(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := done(); err != nil {
			t.Error(err)
		}
	})
	runDemo(t, dir, back, func(i int, _ *pkg) bool { return i%6 == 0 })
}

func runDemo(t *testing.T, dir string, back backend, keep func(int, *pkg) bool) {
	t.Helper()
	source, err := goroot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err = tell(t.Context(), options{source: source, dir: dir, shards: 4, keep: keep, out: &out, backend: back})
	t.Log("\n" + out.String())
	if err != nil {
		t.Fatal(err)
	}
}
