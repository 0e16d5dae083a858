package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/node"
)

// TestAuditorRefusesFlags that cannot be meant.
func TestAuditorRefusesFlags(t *testing.T) {
	for _, c := range []struct{ flag, value, says string }{
		{"--budget-bytes", "1KiB", "1MiB or more, or 0"},
		{"--budget-requests", "-1", "or 0 for no limit"},
		{"--gc-least", "0", "--gc-least 0: must be 1 or more"},
		{"--tail-fill-target", "0", "--tail-fill-target"},
		{"--stream-object-min", "0", "--stream-object-min"},
		{"--pack-merge-fan", "1", "pack-fan 1"},
		{"--auditor-lease", "1ms", "lease"},
		{"--settle-lease", "1ms", "lease"},
		{"--duty", "compact", "pack-merge"},
	} {
		cli(t, "", "auditor", "--dir", t.TempDir(), c.flag, c.value).want(t, exitUsage, c.says)
	}
}

// TestAuditorServesThePolicies: packs merge in one run; a dry run says so before; budget and
// duties are in what is printed.
func TestAuditorServesThePolicies(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	graces := []string{"--settle-age", "1h", "--auditor-read-grace", "1s", "--auditor-orphan-grace", "10s", "--auditor-lease", "1s"}
	audit := append([]string{"auditor", "--once", "--dir", dir, "--pack-merge-fan", "2"}, graces...)
	for range 2 {
		up := startUp(t, dir, append([]string{"--shards", "1"}, graces...)...)
		cli(t, "a row\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
		up.end(t)
		cli(t, "", append(audit, "--settle-age", "0s", "--duty", "settle")...).want(t, exitOK, "settle")
	}
	cli(t, "", append(audit, "--dry-run")...).want(t, exitOK, "pack-merge", "1 object written")
	cli(t, "", append(audit, "--budget-bytes", "1MiB", "--budget-requests", "100")...).
		want(t, exitOK, "pack-merge", "1 object written", "budget (shared by", "/s", "requests/s")
	cli(t, "", "fsck", "--dir", dir).want(t, exitOK, "clean")
	if out := cli(t, "", "events", "--dir", dir).out; strings.Count(out, "by --auditor-read-grace") != 1 {
		t.Errorf("want one event for the read grace:\n%s", out)
	}
}

// TestAuditorDryRunSeedsNothing: not even the margins that it was given; and it has no schedule.
func TestAuditorDryRunSeedsNothing(t *testing.T) {
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	up.end(t)
	dry := []string{"auditor", "--dir", dir, "--dry-run", "--auditor-read-grace", "1s", "--auditor-orphan-grace", "10s"}
	cli(t, "", dry...).want(t, exitUsage, "requires --once")
	cli(t, "", append(dry, "--once")...).want(t, exitOK)
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "read grace 10m0s, orphan grace 1h0m0s")
}

// TestAlarmsStandInStatus: what an auditor found and an operator has to hear of.
func TestAlarmsStandInStatus(t *testing.T) {
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	up.end(t)
	b := backendFlags{dir: dir}
	tr, err := b.open(t.Context(), &app{}, node.ModeWrite)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	}()
	if err := tr.Catalog.Audit(t.Context(), "bucket", "auditor", "it was emptied"); err != nil {
		t.Fatal(err)
	}
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "latest alarms", "bucket auditor: it was emptied")
	cli(t, "", "status", "--dir", dir, "--json").want(t, exitOK, `"alarms"`, `"kind": "bucket"`)
}
