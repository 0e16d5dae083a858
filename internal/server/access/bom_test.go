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
	if entries, err := parse([]byte(byteOrderMark + entry.Line() + "\r\n")); err != nil || entries[0].Line() != entry.Line() {
		t.Errorf("the server's file: %v, %v", entries, err)
	}
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(byteOrderMark+token+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readToken(path); err != nil || got != token {
		t.Errorf("the client's file: %q, %v", got, err)
	}
}

func TestUTF16FilesAreNamedAsSuch(t *testing.T) {
	token, entry := entryOf(t, "app", "read")
	for _, mark := range []string{"\xff\xfe", ""} {
		encode := func(text string) []byte {
			out := []byte(mark)
			for _, c := range []byte(text + "\r\n") {
				out = append(out, c, 0)
			}
			return out
		}
		if _, err := parse(encode(entry.Line())); !errors.Is(err, textfile.ErrUTF16) {
			t.Errorf("the server's file: %v", err)
		}
		path := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(path, encode(token), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readToken(path); !errors.Is(err, textfile.ErrUTF16) {
			t.Errorf("the client's file: %v", err)
		}
	}
}
