package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/server/access"
)

func putFile(t *testing.T, path, text string) string {
	t.Helper()
	stopOnError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	stopOnError(t, err)
	return string(text)
}

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	stopOnError(t, err)
	if info.Mode() != want {
		t.Errorf("%s has the mode %v, want %v", path, info.Mode(), want)
	}
}

func newToken(t *testing.T, name string, args ...string) result {
	t.Helper()
	return cli(t, "", with([]string{"token", "new", name, "--scopes", "read"}, args...)...)
}

// entryFor returns the line of a token that newToken has created.
func entryFor(t *testing.T, name, token string) string {
	t.Helper()
	entry, err := access.NewEntry(name, "read", strings.TrimSpace(token))
	stopOnError(t, err)
	return entry.Line()
}

func TestTokenNewKeepsTheTokenFile(t *testing.T) {
	t.Parallel()
	old := entryFor(t, "old", access.NewToken())
	plain := func(text string) string { return text }
	utf16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	for name, c := range map[string]struct {
		before, after string
		encode        func(string) string
	}{
		"empty":            {"", "%s\n", plain},
		"no final newline": {old + " # note", old + " # note\n%s\n", plain},
		"CRLF and a mark":  {"\ufeff# tokens\r\n" + old, "# tokens\n" + old + "\n%s\n", plain},
		"UTF-16":           {old + "\r\n", old + "\n%s\n", utf16},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			file, link := putFile(t, filepath.Join(dir, "tokens"), c.encode(c.before)), filepath.Join(dir, "link")
			stopOnError(t, os.Chmod(file, 0o444))
			stopOnError(t, os.Symlink("tokens", link))
			r := newToken(t, "new", "--add-to", link)
			r.want(t, exitOK)
			if got, want := contentOf(t, file), fmt.Sprintf(c.after, entryFor(t, "new", r.out)); got != want {
				t.Errorf("the file has %q, want %q", got, want)
			}
			wantMode(t, file, 0o444)
		})
	}
}

func TestTokenNewLosesNoLineOrSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "tokens")
	config := putFile(t, filepath.Join(dir, "settings.yaml"), "token-file: "+file)
	results := make([]result, 12)
	var runs sync.WaitGroup
	for i := range results {
		runs.Go(func() {
			results[i] = newToken(t, fmt.Sprint(i), "--config", config, "--out", filepath.Join(dir, fmt.Sprint(i)))
		})
	}
	runs.Wait()
	entries := contentOf(t, file)
	for i, r := range results {
		r.want(t, exitOK, file)
		secret := filepath.Join(dir, fmt.Sprint(i))
		wantMode(t, secret, 0o600)
		if !strings.Contains(entries, entryFor(t, fmt.Sprint(i), contentOf(t, secret))) || r.out != "" {
			t.Errorf("token %d is not in the file, or was printed: %+v", i, r)
		}
	}

	first, unused := filepath.Join(dir, "0"), filepath.Join(dir, "unused")
	secret, invalid := contentOf(t, first), putFile(t, filepath.Join(dir, "invalid"), "# tokens\nhalf a\n")
	newToken(t, "x", "--add-to", file, "--out", first).want(t, exitFailed, "--out", first)
	newToken(t, "0", "--add-to", file, "--out", unused).want(t, exitFailed, file, "named 0")
	newToken(t, "x", "--add-to", invalid, "--out", unused).want(t, exitFailed, invalid, "line 2")
	newToken(t, "x", "--add-to", first, "--out", unused).want(t, exitFailed, first, "line 1")
	newToken(t, "x", "--add-to", filepath.Join(dir, "no", "tokens"), "--out", unused).want(t, exitFailed, "directory")
	newToken(t, "x", "--add-to", unused, "--out", unused).want(t, exitUsage, "--out")
	newToken(t, "x", "--add-to", file, "--out", "").want(t, exitUsage, "--out")
	if r := newToken(t, "x", "--config", config); strings.Count(r.out, "\n") != 2 || !strings.Contains(r.err, "not added to "+file) {
		t.Errorf("without --out, both lines and a notice must be printed: %+v", r)
	}
	if r := newToken(t, "0", "--add-to", file); r.code != exitFailed || r.out != "" {
		t.Errorf("a name that is in use must print no token: %+v", r)
	}
	if _, err := os.Stat(unused); err == nil || contentOf(t, file) != entries || contentOf(t, first) != secret {
		t.Error("a command that failed or only prints has changed a file")
	}
}
