package schemas

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/base/textfile"
)

func TestUnmarkedUTF16IsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wide.pem")
	if err := os.WriteFile(path, []byte("-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openClient("https://localhost?ca=" + url.QueryEscape(path)); !errors.Is(err, textfile.ErrEncoding) {
		t.Errorf("CA file: got %v, want ErrEncoding", err)
	}
}
