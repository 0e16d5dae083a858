package cli

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestUpKeepsItsDiskFree: with the bucket on the disk of --dir, an up whose disk is below its
// bound settles nothing, and says so where it is asked; with room, it does.
func TestUpKeepsItsDiskFree(t *testing.T) {
	dir := t.TempDir()
	settled := func() int {
		found, err := filepath.Glob(filepath.Join(dir, "bucket", "pack", "*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	up := startUp(t, dir, "--settle-age", "1h")
	cli(t, "row\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
	up.end(t)
	up = startUp(t, dir, "--settle-age", "0s", "--min-free-disk", "4096TiB")
	eventually(t, "the status says that rewriting is held", func() bool {
		_, text := get(t, http.MethodGet, up.url+"/v1/status", "")
		var st struct {
			Held string `json:"rewriting_held"`
		}
		return json.Unmarshal([]byte(text), &st) == nil && strings.Contains(st.Held, "--min-free-disk is 4")
	})
	if code, text := get(t, http.MethodGet, up.url+"/readyz", ""); code != http.StatusServiceUnavailable || !strings.Contains(text, "compaction is paused") {
		t.Errorf("%d %s", code, text)
	}
	if _, text := get(t, http.MethodGet, up.url+"/metrics", ""); !strings.Contains(text, "strandline_rewriting_held 1") {
		t.Error("no metric tells of it")
	}
	seen := float64(time.Now().UnixNano()) / 1e9
	eventually(t, "a pass of settle that began since has ended", func() bool {
		began, n := seriesOf(scraped(t, up.url), "strandline_duty_last_success_timestamp_seconds", "duty=settle")
		return n == 1 && began > seen
	})
	if n := settled(); n != 0 || !strings.Contains(up.errs.String(), "compaction paused") {
		t.Errorf("%d packs: %s", n, up.errs)
	}
	up.end(t)
	startUp(t, dir, "--settle-age", "0s")
	eventually(t, "it settles", func() bool { return settled() > 0 })
}
