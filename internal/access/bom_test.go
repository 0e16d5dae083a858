package access

import (
	"os"
	"path/filepath"
	"testing"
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
