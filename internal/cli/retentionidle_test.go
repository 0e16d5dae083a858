package cli

import (
	"strings"
	"testing"
)

func TestIdleRuleFromTheCommandLine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir)
	script := func(line string) result { return cli(t, "", with(strings.Fields(line), "--dir", dir)...) }
	cli(t, "1\n2\n", "append", "wf/a", "--ack", "shared", "--server", w.url).want(t, exitOK)
	script("retention set wf/").want(t, exitUsage, "--age", "--idle")
	script("retention set wf/ --idle 1d --age 1d").want(t, exitUsage, "not both")
	script("retention set wf/ --idle forever").want(t, exitUsage, "--idle")
	eventually(t, "the stream is idle", func() bool {
		return strings.Contains(script("retention set wf/ --dry-run --idle 1ms").out, "2 rows")
	})
	script("retention set wf/ --idle 0.00001m").want(t, exitUsage, "not months")
	script("retention set wf/ --idle 1ms").want(t, exitOK, "last append", "1 stream")
	script("retention ls").want(t, exitOK, "1ms idle")
	script("streams --long").want(t, exitOK, "1ms idle")
	script("auditor --once").want(t, exitOK)
	eventually(t, "the writer has deleted the stream", func() bool { return strings.Contains(script("events").out, "delete-idle") })
	script("cat wf/a").want(t, exitFailed, "deleted")
}

func TestCommandsReportLongerRetention(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1", "--kafka", "127.0.0.1:0")
	script := func(line string) result { return cli(t, "", with(strings.Fields(line), "--server", up.url)...) }
	script("retention set wf/ --age 30d").wantNot(t, "lengthens")
	script("retention set wf/ --idle 30d --dry-run").want(t, exitOK, "lengthens", "30d")
	script("retention set wf/ --idle 30d --json").want(t, exitOK, "lengthens", "30d")
	script("retention rm wf/").want(t, exitOK, "lengthens", "forever")
	script("events").want(t, exitOK, "lengthened from 30d")

	script("topics create t --partitions 1").want(t, exitOK)
	script("topics alter t --age 7d").wantNot(t, "lengthens")
	script("topics alter t --reset retention.ms --json").want(t, exitOK, "lengthens", "7d", "forever")
	script("retention set top --age 30d").want(t, exitOK)
	script("retention set top --idle 30d").want(t, exitUsage, "retention set topics/ --age 30d")
	script("topics alter t --set cleanup.policy=compact --json").want(t, exitOK, "lengthens", "30d")
}

func TestCommandsWithoutAServerReportLongerRetention(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	startUp(t, dir, "--shards", "1")
	script := func(line string) result { return cli(t, "", with(strings.Fields(line), "--dir", dir)...) }
	script("retention set wf/ --age 7d").wantNot(t, "lengthens")
	script("retention set wf/ --age 30d").want(t, exitOK, "lengthens", "7d", "30d")
	script("retention rm wf/").want(t, exitOK, "lengthens", "forever")
	script("topology set --retention interest --retain-age 240h --yes").wantNot(t, "lengthens")
	script("topology set --retain-age 24h --yes").wantNot(t, "lengthens")
	script("topology set --retain-age 240h --yes").want(t, exitOK, "lengthens")
	script("topology set --retain-rows 1000 --yes").wantNot(t, "lengthens")
	script("topology set --retain-age 0 --yes").want(t, exitOK, "lengthens")
	script("topology set --retention keep").want(t, exitOK, "The old policy deletes rows beyond", "every row forever")
}
