package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDiagnosisThroughOneWriter(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	a := startWriter(t, tier, t.TempDir(), "--shards", "0-1", "--segment-age", "1h")
	b := startWriter(t, tier, t.TempDir(), "--shards", "2-3", "--segment-age", "1h")
	start(t, with([]string{"auditor"}, tier...)...)
	via := func(args string) result { return cli(t, "", with(strings.Fields(args), "--server", a.url)...) }
	stream := streamOf(4, 3)
	cli(t, "a\n", "append", stream, "--server", b.url, "--ack", "shared").want(t, exitOK)
	cli(t, "b\nc\n", "append", stream, "--server", b.url, "--ack", "local").want(t, exitOK)
	eventually(t, "the auditor is running", func() bool { return strings.HasPrefix(via("status").out, "Healthy.") })
	via("status").want(t, exitOK, "2 rows waiting for upload")
	via("status --verbose").want(t, exitOK, "OBJECTS")
	via("status --json --no-objects").want(t, exitOK, `"problems": []`)
	via("events").want(t, exitOK, "KIND")
	for _, args := range []string{"events --json --limit 1", "explain " + stream + " 1", "explain " + stream, "explain " + stream + " 0"} {
		got, want := via(args), cli(t, "", with(tier, strings.Fields(args)...)...)
		if got.code != want.code || firstLine(got.out) != firstLine(want.out) {
			t.Errorf("%s: through the server %+v, from the catalog %+v", args, got, want)
		}
	}
	b.end(t)
	via("status").want(t, exitOK, "Needs attention", "shards 2-3")
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func TestStatusAdvisesAToken(t *testing.T) {
	t.Parallel()
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"code":"unauthenticated"}`, http.StatusUnauthorized)
	}))
	t.Cleanup(refusing.Close)
	dir := t.TempDir()
	startUp(t, dir, "--advertise", refusing.URL)
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "--token-from")
	// A server from the settings does not replace a deployment that is named.
	config := filepath.Join(t.TempDir(), "settings.yaml")
	if err := os.WriteFile(config, []byte("server: "+refusing.URL+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cli(t, "", "status", "--dir", dir, "--config", config).want(t, exitOK, "--token-from")
}
