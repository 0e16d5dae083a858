package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/objstore"
)

// randomLines returns rows of 260 bytes that compress only a little.
func randomLines(rows int) string {
	var b strings.Builder
	for range rows {
		for range 10 {
			b.WriteString(rand.Text())
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func duReport(t *testing.T, args ...string) (u health.Usage) {
	t.Helper()
	r := cli(t, "", with([]string{"du", "--json"}, args...)...)
	r.want(t, exitOK)
	stopOnError(t, json.Unmarshal([]byte(r.out), &u))
	return u
}

func wantUsageEntries(t *testing.T, u health.Usage, want ...string) {
	t.Helper()
	var got []string
	for _, e := range u.Entries {
		got = append(got, fmt.Sprint(e.Kind, " ", e.Name, " ", e.Rows))
	}
	if !slices.Equal(got, want) {
		t.Errorf("entries %q, want %q", got, want)
	}
}

// duSite is a deployment whose slots go to two buckets.
type duSite struct {
	t       *testing.T
	backend []string
	buckets []string
}

func (s duSite) run(args string) result {
	s.t.Helper()
	r := cli(s.t, "", with(strings.Fields(args), s.backend...)...)
	r.want(s.t, exitOK)
	return r
}

// write appends enough to logs/big for a stream object. The other streams go to a pack.
func (s duSite) write() {
	writer := startWriter(s.t, s.backend, s.t.TempDir(), "--shared-window", "1ms")
	defer writer.end(s.t)
	for name, rows := range map[string]int{"logs/big": 1000, "logs/small": 200, "jobs/a": 150, "single": 100} {
		cli(s.t, randomLines(rows), "append", name, "--ack", "shared", "--server", writer.url).want(s.t, exitOK)
	}
}

func (s duSite) audit(flags string) {
	s.t.Helper()
	s.run("auditor --once --auditor-read-grace 1s --settle-age 1ms --stream-object-min 128KiB --pack-merge-fan 2 " + flags)
}

// listObjects reads the buckets directly, because status omits the listing on a slow machine.
func (s duSite) listObjects() map[string]check.Count {
	s.t.Helper()
	classes := objstore.Classes{}
	for _, bucket := range s.buckets {
		driver, err := node.OpenDriver(s.t.Context(), bucket, node.ModeRead)
		stopOnError(s.t, err)
		defer func() { stopOnError(s.t, driver.Close()) }()
		store, err := objstore.New(driver, objstore.Config{})
		stopOnError(s.t, err)
		classes["standard"] = append(classes["standard"], store)
	}
	objects, err := check.Census(s.t.Context(), classes)
	stopOnError(s.t, err)
	return objects
}

// compare checks the total against a listing of both buckets, and the live data against streams --long.
func (s duSite) compare(stage string) *health.BucketUsage {
	s.t.Helper()
	objects := s.listObjects()
	var listed, liveBytes, liveRows int64
	for _, kind := range objects {
		listed += kind.Bytes
	}
	var streams []client.StreamDetails
	stopOnError(s.t, json.Unmarshal([]byte(s.run("streams --long --json").out), &streams))
	for _, stream := range streams {
		liveBytes, liveRows = liveBytes+stream.Bytes, liveRows+stream.Rows
	}
	u := duReport(s.t, s.backend...)
	b := u.Bucket
	s.t.Logf("%s: %d listed, %d = %d live + %d deleted + %d copies + %d metadata",
		stage, listed, b.Total.Bytes, b.Live.Bytes, b.Deleted.Bytes, b.Copies.Bytes, b.Metadata.Bytes)
	if off := b.Total.Bytes - listed; max(off, -off) > listed/100 {
		s.t.Errorf("%s: the total is %d bytes, but the buckets have %d: %v", stage, b.Total.Bytes, listed, objects)
	}
	if off := b.Live.Bytes - liveBytes; max(off, -off) > 1 || u.Total.Rows != liveRows {
		s.t.Errorf("%s: live data is %+v, want %d rows and %d bytes", stage, u.Total, liveRows, liveBytes)
	}
	return b
}

func TestDuAgreesWithTheBucket(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for read graces")
	}
	t.Parallel()
	for name, catalogURL := range map[string]func(testing.TB) string{
		"sqlite":   func(t testing.TB) string { return "sqlite://" + filepath.Join(t.TempDir(), "catalog.db") },
		"postgres": pgserver.NewDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			buckets := []string{"file://" + t.TempDir(), "file://" + t.TempDir()}
			s := duSite{t, []string{"--catalog", catalogURL(t), "--store", "standard=" + strings.Join(buckets, ",")}, buckets}
			s.run("topology set --shards 1")
			s.write()
			if b := s.compare("uploaded"); b.Copies.Bytes/b.Live.Bytes != 1 || b.Deleted.Bytes != 0 {
				t.Errorf("want one further copy and no deleted data: %+v", b)
			}
			s.audit("--linger 0s --duty settle")
			if b := s.compare("compacted"); b.Copies.Bytes < b.Live.Bytes*19/10 || b.Deleted.Bytes != 0 {
				t.Errorf("want two further copies and no deleted data: %+v", b)
			}
			s.write()
			s.audit("--linger 0s --duty settle,pack-merge")
			merged := s.compare("packs merged")
			if d := merged.Deleted; d.Bytes == 0 || d.UnscheduledBytes != 0 || d.UnmeasuredObjects != 0 {
				t.Errorf("the replaced packs need a size and a deadline: %+v", d)
			}
			s.run("topology set --shards 2")
			s.write()
			before := s.compare("resharded")
			s.run("rm logs/big")
			s.run("rm jobs/a")
			if b := s.compare("deleted"); b.Deleted.UnscheduledBytes != before.Live.Bytes-b.Live.Bytes {
				t.Errorf("the deleted bytes of %+v are not those missing from %+v", b, before)
			}
			s.audit("--linger 0s --duty teardown")
			if d := s.compare("refs removed").Deleted; d.UnscheduledBytes != 0 || !d.LastDeadline.After(d.NextDeadline) {
				t.Errorf("all deleted data needs a deadline: %+v", d)
			}
			s.run("du").want(t, exitOK, "leaves the bucket by", "second copies", "<$0.01")
			var single []streamLine
			stopOnError(t, json.Unmarshal([]byte(s.run("streams --json --prefix single").out), &single))
			s.run(fmt.Sprintf("trim single 2.%d", single[0].Last.Seq-29))
			s.compare("trimmed")
			s.audit("--gc-max-age 0s")
			if b := s.compare("collected"); b.Deleted.Bytes != 0 || b.Copies.Bytes > b.Live.Bytes/20 {
				t.Errorf("only live data and metadata should remain: %+v", b)
			}
			wantUsageEntries(t, duReport(t, s.backend...), "prefix logs/ 600", "stream single 30")
		})
	}
}

func TestDuShowsDeletedDataAfterARebuild(t *testing.T) {
	t.Parallel()
	s := duSite{t: t, backend: shared(t)}
	s.run("topology set --shards 1")
	s.write()
	s.run("rm logs/big")
	before := duReport(t, s.backend...).Bucket
	s.run("rebuild --yes --assume-stopped")
	if after := duReport(t, s.backend...).Bucket; after.Deleted.Bytes < before.Deleted.Bytes || after.Copies.Bytes != 0 {
		t.Errorf("before the rebuild: %+v; after it: %+v", before, after)
	}
}

func TestDuThroughAServer(t *testing.T) {
	t.Parallel()
	dir, keys := t.TempDir(), newKeyring(t, "root append,read,admin", "team view --streams org/a/,org/c")
	up := startUp(t, dir, "--shards", "1", "--shared-window", "1ms", "--kafka", "127.0.0.1:0", "--token-file", keys.file)
	as := func(token string, args ...string) []string {
		return with(args, "--server", up.url, "--token-from", keys.from(token))
	}
	cli(t, "", as("root", "topics", "create", "orders", "--partitions", "1")...).want(t, exitOK)
	for name, rows := range map[string]int{"org/a/x": 2, "org/b/x": 20, "org/c": 5, "topics/orders/0": 10} {
		cli(t, randomLines(rows), as("root", "append", name, "--ack", "shared")...).want(t, exitOK)
	}
	all := duReport(t, as("root")...)
	wantUsageEntries(t, all, "prefix org/ 27", "topic topics/orders/ 10")
	cli(t, "", as("root", "topics", "describe", "orders")...).want(t, exitOK, "STORED", bytesText(all.Entries[1].Bytes)+" stored")
	wantUsageEntries(t, duReport(t, "org", "--dir", dir), "prefix org/b/ 20", "stream org/c 5", "prefix org/a/ 2")
	cli(t, "", as("root", "du", "--limit", "1")...).want(t, exitOK, "org/", "--limit", "metadata")

	limited := duReport(t, as("team")...)
	wantUsageEntries(t, limited, "prefix org/ 7")
	if limited.Bucket != nil || limited.Requests != nil || limited.Total.Rows != 7 || !limited.Limited {
		t.Errorf("a limited token got %+v", limited)
	}
	wantUsageEntries(t, duReport(t, as("team", "--depth", "2")...), "stream org/c 5", "prefix org/a/ 2")
	cli(t, "", as("team", "du", "org/b/")...).want(t, exitFailed, "org/a/")

	for _, flag := range []string{"--depth", "--limit"} {
		cli(t, "", as("root", "du", flag, "-1")...).want(t, exitUsage, flag)
	}
	for _, query := range []string{"depth=-1", "depth=x", "limit=10001", "prefix=%ff"} {
		if status, _ := answered(t, http.DefaultClient, http.MethodGet, up.url+"/v1/usage?"+query, keys.tokens["root"]); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", query, status)
		}
	}
}

func TestConsoleStorageInBrowser(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	const prefix = "<img src=x>&#?%\u202e/"
	const shown = `<img src=x>&#?%\u202e/`
	h := newEpochHistory(t)
	h.epoch(1, prefix+"<u>a/x", prefix+"<u>a/y", prefix+"b", "kept", "gone")
	h.run("auditor", "--once", "--auditor-read-grace", "1s", "--settle-age", "1ms")
	h.run("rm", "gone")
	h.run("auditor", "--once", "--gc-max-age", "0s")

	// A reader shows the deletes of both auditors, which have exited.
	tab.Open(start(t, "reader", "--dir", h.dir).url + "/#auditor")
	tab.See("after the read grace", "with no live rows")
	tab.Until(`new Set([...document.querySelectorAll("td[data-label=Auditor]")].map((td) => td.innerText)).size === 2`)
	tab.Click("Storage")
	tab.See("In the bucket", "Second copies", "Estimated request bill", "other readers")
	tab.Until(`(() => {
		const [large, small] = [...document.querySelectorAll(".cell")].map((cell) => cell.offsetWidth * cell.offsetHeight);
		return small > 0 && large > 2 * small;
	})()`)

	// Each level adds a link to the breadcrumbs, which come before the picture.
	for links, label := range []string{shown, "<u>a/"} {
		tab.Until(fmt.Sprintf(`document.querySelector(".cell b").innerText === %q && !document.querySelector("main :is(img, u)")`, label))
		for range links + 1 {
			tab.Press("Tab")
		}
		tab.Until(`document.activeElement === document.querySelector(".cell")`)
		tab.Press("Enter")
	}
	tab.See(shown+"<u>a/x", shown+"<u>a/y")
	tab.Click("All streams")
	tab.Click("kept")
	tab.See("Live tail")

	tab.Click("Overview")
	tab.See("Durability")
	tab.Until(`[...document.querySelectorAll("main .card:not(.tile)")].every((card) => card.parentElement.matches(".region"))`)
}
