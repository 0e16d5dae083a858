package strandline_test

import (
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/internal/harness/realstore"
)

func TestWarningsReachTheDefaultLog(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // where slog's default handler writes
	dir, server := t.TempDir(), realstore.Minio(t)
	misleadEnvironment(t)
	noError(t, os.MkdirAll(filepath.Join(dir, "buckets.json", "obstacle"), 0o700))
	db, err := strandline.Open(t.Context(), strandline.Options{
		Dir: dir, Stores: urlsOfBothDrivers(server.URL, server.NewBucket(t))[:1],
		Credentials: strandline.StaticCredentials(server.AccessKey, server.SecretKey, ""),
	})
	noError(t, err)
	noError(t, db.Close())
	if text := logged.String(); !strings.Contains(text, "buckets.json") || strings.Contains(text, "INFO") {
		t.Errorf("logged %q, want only the warning", text)
	}
}
