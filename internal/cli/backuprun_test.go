package cli

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/server/telemetry"
)

func TestBackupRun(t *testing.T) {
	dir, vault := t.TempDir(), "file://"+filepath.Join(t.TempDir(), "vault")
	up := startUp(t, dir)
	cli(t, "row\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
	run := func(args ...string) result {
		return cli(t, "", append([]string{"backup", "run", "--dir", dir}, args...)...)
	}
	run().want(t, exitUsage, "--to")
	run("--to", "vault").want(t, exitUsage, "--to")
	run("--to", vault, "--every", "-1s").want(t, exitUsage, "--every")
	run("--to", "file://"+dir+"/bucket/vault").want(t, exitFailed, "inside the source")
	run("--to", "file://"+dir+"/bucket").want(t, exitFailed, "wrong destination")
	run("--to", vault).want(t, exitOK, "Saved snapshot")
	run("--to", vault, "--json").want(t, exitOK, `"copied_bytes"`)

	service := serve(t, "backup", "run", "--dir", dir, "--to", vault, "--every", "1h", "--metrics-listen", "127.0.0.1:0")
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		families := scraped(t, service.url)
		began, _ := seriesOf(families, "strandline_backup_newest_snapshot_timestamp_seconds")
		pruned, _ := seriesOf(families, "strandline_backup_last_prune_timestamp_seconds")
		missing := missingOf(telemetry.Backup, families)
		if began > 0 && pruned > 0 && len(missing) == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the newest snapshot began at %v, the last prune was at %v, and %v are missing", began, pruned, missing)
		}
	}
	service.end(t)
	up.end(t)
}

func TestPeriodicBackupStartsDuringAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the driver's retries")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	var logged lockedBuffer
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !strings.Contains(logged.String(), "unreachable") {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte("<ListBucketResult><Name>logs</Name><KeyCount>0</KeyCount><IsTruncated>false</IsTruncated></ListBucketResult>"))
	}))
	defer store.Close()
	f := backupRunFlags{to: "file://" + t.TempDir(), every: time.Millisecond}
	f.source.Stores = []string{"standard=s3://logs?region=us-east-1&endpoint=" + store.URL}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	buckets, _, err := f.openWhenReachable(ctx, slog.New(slog.NewTextHandler(&logged, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if err := buckets.Close(); err != nil {
		t.Fatal(err)
	}
}
