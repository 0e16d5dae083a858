package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/streams/erasure"
)

func TestPurgeOfAPrefixWithoutStreamsErasesEvents(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir)
	for _, target := range []string{"--server " + w.url, "--dir " + dir} {
		run := func(line string) result { return cli(t, "", strings.Fields(line+" "+target)...) }
		for _, prefix := range []string{"alice/mail", "bob/mail"} {
			run("retention set "+prefix+" --age 7d").want(t, exitOK)
			run("retention rm "+prefix).want(t, exitOK)
		}
		run("rm --prefix alice/ --yes").want(t, exitOK)
		run("rm --prefix alice/ --purge --dry-run").want(t, exitOK)
		run("rm --prefix alice/ --purge").want(t, exitUsage, "--yes")
		run("events").want(t, exitOK, "alice/mail")
		run("rm --prefix alice/ --purge --yes").want(t, exitOK)
		events := run("events")
		events.want(t, exitOK, "bob/mail", "(purged)")
		events.wantNot(t, "alice")
	}
	w.end(t)
	cli(t, "", "auditor", "--once", "--dir", dir).want(t, exitOK)
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK)
	events := cli(t, "", "events", "--dir", dir)
	events.want(t, exitOK, "bob/mail")
	events.wantNot(t, "alice")
}

func TestPurgeOfATopicIsListedWithItsReceipt(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1", "--kafka", testport.Address(t))
	run := func(line string) result { return cli(t, "", with(strings.Fields(line), "--server", up.url)...) }
	run("topics create secret").want(t, exitOK)
	run("topics delete secret --purge --yes --reference T-1").want(t, exitOK)
	if got := fetchJSON[broker.DeletesPage](t, up.url+"/v1/deletes").Deletes; len(got) != 1 || got[0].Receipt == "" {
		t.Errorf("got %+v, want one delete with a receipt", got)
	}
}

func TestListedDeleteCountsFromTheRebuild(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	flags := []string{"--shards", "1", "--auditor-read-grace", "1s", "--gc-max-age", "1h"}
	up := startUp(t, dir, flags...)
	cli(t, "1\n2\n", "append", "a", "--ack", "shared", "--server", up.url).want(t, exitOK)
	cli(t, "", "rm", "a", "--server", up.url).want(t, exitOK)
	up.end(t)
	began := time.Now()
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK)
	up = startUp(t, dir, flags...)
	defer up.end(t)
	earliest := began.Add(time.Hour + erasure.RemovalTime(time.Second))
	eventually(t, "the date counts from the rebuild", func() bool {
		got := fetchJSON[broker.DeletesPage](t, up.url+"/v1/deletes").Deletes
		return len(got) == 1 && got[0].LeavesBy.After(earliest) && got[0].LeavesBy.Before(earliest.Add(5*time.Minute))
	})
}
