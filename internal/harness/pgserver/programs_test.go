//go:build unix

package pgserver

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestFindPrograms adds installations in rising order of precedence.
func TestFindPrograms(t *testing.T) {
	root := t.TempDir()
	t.Setenv("PATH", filepath.Join(root, "path"))
	p := place{versions: filepath.Join(root, "versions"), pgConfig: filepath.Join(root, "pg_config")}
	write := func(path, script string) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(script), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	write(p.pgConfig, "#!/bin/sh\necho "+filepath.Join(root, "opt")+"\n")
	write(filepath.Join(p.versions, "18", "bin", "pg_basebackup"), "") // a client-only installation
	if bin, err := p.programs(t.Context()); !errors.Is(err, errNotInstalled) {
		t.Fatalf("without a server: %q, %v", bin, err)
	}
	for _, dir := range []string{"path", "opt", "versions/9/bin", "versions/15/bin"} {
		want := filepath.Join(root, dir)
		for _, name := range []string{"initdb", "postgres", "pg_basebackup"} {
			write(filepath.Join(want, name), "")
		}
		if got, err := p.programs(t.Context()); err != nil || got != want {
			t.Fatalf("found %q, %v; want %q", got, err, want)
		}
	}
}
