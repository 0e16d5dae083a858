//go:build unix

package gcsstore

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

func TestFakeGCSServer(t *testing.T) {
	t.Parallel()
	endpoint := startEmulator(t)
	t.Run("MissingBucket", func(t *testing.T) { checkMissingBucket(t, endpoint) })
	t.Run("DoctorFindsThatComposeIgnoresConditions", func(t *testing.T) {
		failed := failedChecks(t, dial(t, Config{Endpoint: endpoint}))
		if !slices.Contains(failed, "complete-once") || slices.Contains(failed, "create-once") {
			t.Errorf("failed checks: %q", failed)
		}
	})
	upstream, err := url.Parse(endpoint)
	must(t, err)
	siteAt(t, serve(t, gcstest.WithComposeConditions(upstream))).conform(t)
}

func startEmulator(t *testing.T) string {
	effort.OtherStores(t)
	binary, dir := realstore.Tool(t, "fakegcs"), t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, gcstest.Bucket), 0o700))
	address, err := child.ReserveAddress()
	must(t, err)
	host := address.IP.String()
	cmd := exec.Command(binary, "-backend=memory", "-scheme=http", "-log-level=error", "-data="+dir,
		"-host="+host, "-public-host="+host, "-port="+strconv.Itoa(address.Port))
	cmd.Env = []string{credentialsVariable + "=" + os.DevNull}
	process, err := child.Launch("fake-gcs-server", filepath.Join(t.TempDir(), "log"), cmd)
	must(t, err)
	t.Cleanup(func() { must(t, process.Kill()) })
	d := dial(t, Config{Endpoint: "http://" + address.String()})
	must(t, child.Poll(t.Context(), 2*time.Minute, "fake-gcs-server", func() (bool, error) {
		err := d.checkBucket(t.Context(), call{})
		return err == nil, err
	}))
	return d.endpoint
}
