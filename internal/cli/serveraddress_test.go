package cli

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/httpapi"
)

func TestAppendFindsTheWritersOfItsSettings(t *testing.T) {
	t.Parallel()
	tier, dir := sharedFour(t), t.TempDir()
	// The address in the settings has another deployment, which stands in for the default address.
	var changes atomic.Int64
	stranger := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(httpapi.DeploymentHeader, "another")
		if r.Method != http.MethodGet || r.Header.Get("Authorization") != "" {
			changes.Add(1)
		}
	}))
	defer stranger.Close()
	token := putFile(t, filepath.Join(dir, "token"), strings.Repeat("t", 30))
	config := putFile(t, filepath.Join(dir, "settings.yaml"), "catalog: "+tier[1]+"\ntoken-from: "+token+"\nhttp: "+stranger.Listener.Addr().String())
	appendRow := []string{"append", "s", "--config", config}
	cli(t, "x\n", appendRow...).want(t, exitUnavailable, "no writer", "--server")
	cli(t, "", "backup", "undelete", "file://"+dir, "--stream", "s", "--config", config).want(t, exitUnavailable, "no writer")

	waiting := inBackground(func() (result, error) { return cli(t, "x\n", with(appendRow, "--retry-for", "2m")...), nil })
	writer := startWriter(t, tier, t.TempDir())
	<-waiting.done
	waiting.value.want(t, exitOK, "1 row")

	_, port, _ := strings.Cut(strings.TrimPrefix(writer.url, "http://"), ":")
	local := putFile(t, filepath.Join(dir, "local.yaml"), "up: {http: '0.0.0.0:"+port+"'}")
	cli(t, "y\n", "append", "s", "--config", local).want(t, exitOK, "1 row")
	cli(t, "", "ready", "--config", local).want(t, exitOK, "ready")
	cli(t, "", "cat", "s", "--config", local).want(t, exitOK, "x\ny\n")
	writer.end(t)

	startWriter(t, tier, t.TempDir(), "--shards", "0-3", "--advertise", stranger.URL)
	cli(t, "x\n", appendRow...).want(t, exitUnavailable, stranger.URL, "not from this deployment")
	if n := changes.Load(); n > 0 {
		t.Errorf("another deployment got %d changes or tokens", n)
	}
}

func TestNewRowsAreCountedOrDisclosed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--segment-age", "1h")
	config := putFile(t, filepath.Join(t.TempDir(), "settings.yaml"), "dir: "+dir)
	cli(t, "x\n", "append", "first", "--config", config).want(t, exitOK)
	eventually(t, "the auditor has registered", func() bool { return strings.HasPrefix(cli(t, "", "status", "--dir", dir).out, "Healthy") })
	for _, at := range [][]string{{"--dir", dir}, {"--server", up.url}} {
		wantOneNewRow(t, at...)
	}
	cli(t, strings.Repeat("x\n", mostListedRows), "append", "second", "--config", config).want(t, exitOK)
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "0 streams (not counting")
	cli(t, "", "du", "--server", up.url).want(t, exitOK, "writer "+up.url, "Storage and requests", "backups")
}

// wantOneNewRow checks a deployment whose only row is in the stream "first", and is not uploaded.
func wantOneNewRow(t *testing.T, at ...string) {
	t.Helper()
	eventually(t, "status has listed the streams in time", func() bool {
		return strings.Contains(cli(t, "", with(at, "status")...).out, "1 stream, 1 row waiting")
	})
	cli(t, "", with(at, "streams", "--long")...).want(t, exitOK, "first", ">0", "until they are uploaded")
	cli(t, "", with(at, "du")...).want(t, exitOK, "until they are uploaded")
}
