package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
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

func TestPurgeOfATopicErasesItsName(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", freeAddress(t), "--auditor-read-grace", "1s")
	run := func(line string) result { return cli(t, "", with(strings.Fields(line), "--server", up.url)...) }
	for _, name := range []string{"secret-full", "secret-empty", "secret-late", "secret-gone", "public"} {
		run("topics create "+name+" --partitions 2").want(t, exitOK)
	}
	for _, name := range []string{"secret-full", "secret-late"} {
		cli(t, "1\n", "append", "topics/"+name+"/0", "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	for _, name := range []string{"secret-late", "secret-gone", "public"} {
		run("topics delete "+name+" --yes").want(t, exitOK)
	}
	for _, name := range []string{"secret-full", "secret-empty", "secret-late", "secret-gone"} {
		run("topics delete "+name+" --purge --yes --reference T-1").want(t, exitOK)
	}
	eventually(t, "the receipts complete", func() bool { return !strings.Contains(run("receipts ls").out, "pending") })
	run("events").wantNot(t, "secret")
	if got := fetchJSON[broker.DeletesPage](t, up.url+"/v1/deletes").Deletes; len(got) != 5 || got[0].Receipt == "" || got[1].Receipt == "" {
		t.Errorf("got %+v, want five deletes, and receipts for the last two", got)
	}
	up.end(t)
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK)
	events := cli(t, "", "events", "--dir", dir)
	events.want(t, exitOK, "public")
	events.wantNot(t, "secret")
	if n := strings.Count(events.out, "topic-create"); n != 5 {
		t.Errorf("%d topics were created, want 5: %s", n, events.out)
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
