package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/strandline/strandline/internal/harness/effort"
)

func TestFindsATestThatCompilesOnlyOnLinux(t *testing.T) {
	effort.Long(t)
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":    {Data: []byte("module example\ngo 1.26\n")},
		"a_test.go": {Data: []byte(`package a; import "syscall"; func f() { syscall.Fdatasync(0) }`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOOS", "linux")
	if err := check(dir, "./..."); err != nil {
		t.Errorf("on Linux: %v", err)
	}
	t.Setenv("GOOS", "darwin")
	if err := check(dir, "./..."); err == nil || !strings.Contains(err.Error(), "Fdatasync") {
		t.Errorf("on macOS: got %v, want an error that names Fdatasync", err)
	}
}
