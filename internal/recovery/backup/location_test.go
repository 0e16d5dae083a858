package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOverlapIgnoresSpelling(t *testing.T) {
	const source = "minio://127.0.0.1:9000/logs/prod?tls=false"
	for name, want := range map[string]bool{
		"s3://logs/prod/vault?region=x&endpoint=http://localhost:9000&path-style=true": true,
		"minio://[::1]:9000/logs/prod/vault":                                           true,
		"minio://127.0.0.1:9001/logs/prod/vault":                                       false,
		"minio://127.0.0.1:9000/logs/prod2":                                            false,
		"s3://logs/prod/vault?region=x":                                                false,
	} {
		if isBelow(name, source) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestDirectoryWithOtherFilesIsRefused(t *testing.T) {
	for entry, want := range map[string]error{"wal": ErrWrongDestination, "lost+found": nil, "@tmp": nil} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, entry), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := CheckDirectory("file://" + dir); !errors.Is(err, want) {
			t.Errorf("with %s: got %v, want %v", entry, err, want)
		}
	}
}
