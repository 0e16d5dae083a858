package cli

import (
	"encoding/base64"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/realstore"
)

const emptyFoldersHeader = "Seaweed-X-Amz-Allow-Empty-Folders"

// startOld runs SeaweedFS and creates the bucket as the Compose file of 0.6.0 did, on the ports of installWeed.
func (s *composeStore) startOld(t *testing.T) (kill func() error) {
	t.Helper()
	wrapper, err := os.ReadFile(filepath.Join(s.dir, "weed"))
	stopOnError(t, err)
	script := strings.Replace(string(wrapper), realstore.Tool(t, string(realstore.KindSeaweedFS)), realstore.OldSeaweedFS(t), 1)
	data := filepath.Join(s.dir, "data")
	stopOnError(t, os.Mkdir(data, 0o700))
	serve := exec.Command("sh", "-c", script, "weed", "-logtostderr=true", "server", "-s3", "-dir="+data, "-ip=127.0.0.1",
		"-master.peers=none", "-master.telemetry=false", "-master.volumeSizeLimitMB=1024", "-volume.max=1000",
		"-volume.preStopSeconds=0", "-s3.port.iceberg=0")
	serve.Env = s.serve().Env
	kill = s.launch(t, serve)
	wantPrinted(t, s.command("bucket"), "")
	wantPrinted(t, exec.Command("curl", "-fsS", "-X", "PUT", "-H", emptyFoldersHeader+": true", "http://"+s.filer+"/buckets/strandline?tagging"), "")
	return kill
}

func (s *composeStore) wantEmptyFolders(t *testing.T, kept string) {
	t.Helper()
	want := `"` + emptyFoldersHeader + `":"` + base64.StdEncoding.EncodeToString([]byte(kept)) + `"`
	if _, entry := probeOf("http://"+s.filer, "/buckets/strandline?metadata=true"); !strings.Contains(entry, want) {
		t.Errorf("%s is not %s: %s", emptyFoldersHeader, kept, entry)
	}
}

// asCurrentVersion returns the address of a proxy that hides the old version, to create a deployment as 0.6.0 could.
func asCurrentVersion(t *testing.T, s3 string) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3})
	proxy.ModifyResponse = func(r *http.Response) error {
		r.Header.Set("Server", "SeaweedFS 30GB 4.53")
		return nil
	}
	proxy.ErrorLog = log.New(io.Discard, "", 0) // clients abandon slow requests
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestComposeUpgradesSeaweedFS(t *testing.T) {
	t.Parallel()
	installed(t, "curl")
	s := newComposeStore(t)
	installWeed(t, s.dir, s.s3, s.filer)
	killOld := s.startOld(t)
	s.wantEmptyFolders(t, "true")
	catalog := []string{"--catalog", "sqlite://" + filepath.Join(s.dir, "catalog.db")}
	tier := with(catalog, "--store", s.storeAt(s.s3))
	run := func(args ...string) result { return cli(t, "", with(args, tier...)...) }
	disk := t.TempDir()
	appendRow := func(tier []string, row string) {
		writer := startWriter(t, tier, disk)
		cli(t, row, "append", "s", "--server", writer.url).want(t, exitOK)
		writer.end(t)
	}

	run("writer", "--dir", t.TempDir(), "--http", "127.0.0.1:0").want(t, exitFailed, "SeaweedFS 4.18", "4.43")
	appendRow(with(catalog, "--store", s.storeAt(asCurrentVersion(t, s.s3))), "created\n")
	appendRow(tier, "old\n")
	run("auditor", "--once").want(t, exitOK)
	run("status").want(t, exitOK, "Needs attention", "SeaweedFS 4.18")

	stopOnError(t, killOld())
	s.launch(t, s.serve())
	wantPrinted(t, s.command("bucket"), "")
	s.wantEmptyFolders(t, "false")
	appendRow(tier, "new\n")
	run("auditor", "--once").want(t, exitOK)
	run("status").wantNot(t, "store-defect")
	run("fsck", "--deep").want(t, exitOK, "clean")
	run("cat", "s").want(t, exitOK, "created\nold\nnew\n")
}
