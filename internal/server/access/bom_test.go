package access

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/base/textfile"
)

func TestFilesWithByteOrderMark(t *testing.T) {
	token, entry := entryOf(t, "app", "read")
	if entries, err := parse([]byte("\ufeff" + entry.Line() + "\r\n")); err != nil || entries[0].Line() != entry.Line() {
		t.Errorf("the server's file: %v, %v", entries, err)
	}
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("\ufeff"+token+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readToken(path); err != nil || got != token {
		t.Errorf("the client's file: %q, %v", got, err)
	}
}

func TestUTF16FilesNeedAMark(t *testing.T) {
	token, entry := entryOf(t, "app", "read")
	for mark, want := range map[string]error{"\xff\xfe": nil, "": textfile.ErrEncoding} {
		encode := func(text string) []byte {
			out := []byte(mark)
			for _, c := range []byte(text + "\r\n") {
				out = append(out, c, 0)
			}
			return out
		}
		if entries, err := parse(encode(entry.Line())); !errors.Is(err, want) || want == nil && entries[0].Line() != entry.Line() {
			t.Errorf("the server's file: %v", err)
		}
		path := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(path, encode(token), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readToken(path); !errors.Is(err, want) || want == nil && got != token {
			t.Errorf("the client's file: %v", err)
		}
	}
}
