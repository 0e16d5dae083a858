package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	proc "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// findPayload returns an error naming a file of the bucket or the writer that contains text.
func findPayload(dir, text string) error {
	visit := func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == segment.LockFile {
			return err
		}
		body, err := os.ReadFile(path)
		if bytes.Contains(body, []byte(text)) {
			return fmt.Errorf("%s contains %q", path, text)
		}
		return err
	}
	return errors.Join(filepath.WalkDir(filepath.Join(dir, "bucket"), visit), filepath.WalkDir(filepath.Join(dir, node.WriterDir), visit))
}

func TestPurgeLeavesNoCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	const secret = "Zq7-private-Xw9"
	for name, direct := range map[string]bool{"direct": true, "through a server": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			up := startUp(t, dir, "--shards", "1", "--auditor-read-grace", "1s")
			defer up.end(t)
			waitForStatus := func(ok func(string) bool) {
				t.Helper()
				if err := proc.Poll(t.Context(), 2*time.Minute, "status", func() (bool, error) {
					return ok(cli(t, "", "status", "--dir", dir).out), nil
				}); err != nil {
					t.Fatal(err, findPayload(dir, secret))
				}
			}
			cli(t, "", "consumers", "create", "0", "stalled", "--server", up.url).want(t, 0)
			cli(t, "live row\n", "append", "kept", "--server", up.url).want(t, 0)
			cli(t, secret+"\n", "append", "gone", "--server", up.url, "--ack", "shared").want(t, 0)
			if findPayload(dir, secret) == nil {
				t.Fatal("the payload is not stored verbatim")
			}
			if direct {
				cli(t, "", "rm", "gone", "--dir", dir).want(t, 0)
				waitForStatus(func(out string) bool { return strings.Contains(out, "Dead bytes") })
				cli(t, "", "rm", "gone", "--purge", "--dir", dir, "--json").want(t, 0, `"purging"`)
			} else {
				cli(t, "", "rm", "gone", "--purge", "--server", up.url, "--json").want(t, 0, `"purging"`)
			}
			waitForStatus(func(out string) bool {
				return !strings.Contains(out, "Purge in progress") && !strings.Contains(out, "Dead bytes") && findPayload(dir, secret) == nil
			})
			cli(t, "", "cat", "kept", "--server", up.url).want(t, 0, "live row")
			cli(t, "", "consumers", "pull", "0", "stalled", "--server", up.url).want(t, 0, "live row")
		})
	}
}

func TestExpressWithoutSettlingWarns(t *testing.T) {
	dir := t.TempDir()
	base := []string{"topology", "set", "--dir", dir, "--store", "standard=file://" + dir + "/s", "--store", "express=file://" + dir + "/e"}
	for _, step := range []struct {
		flags string
		warns bool
	}{
		{"--shards 1 --class express", false},
		{"--settle=false --dry-run", true},
		{"--settle=false", true},
		{"--class standard", false},
	} {
		r := cli(t, "", append(base, strings.Fields(step.flags)...)...)
		r.want(t, 0)
		if strings.Contains(r.err, "never leave") != step.warns {
			t.Errorf("%s: %q", step.flags, r.err)
		}
	}
}
