package cli

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
)

const incompleteWarning = "recent rows may be missing"

// wantRows fails unless a command succeeded, printed these rows, and warned of an open transaction as expected.
func (r result) wantRows(t *testing.T, rows string, warns bool) {
	t.Helper()
	if got := strings.Join(strings.Fields(r.out), " "); r.code != exitOK || got != rows || strings.Contains(r.err, incompleteWarning) != warns {
		t.Errorf("exit %d, rows %q, stderr %q; want rows %q, warning %v", r.code, got, r.err, rows, warns)
	}
}

// waysToRead returns a function that runs a command for each way to reach a data directory without naming its writer.
func waysToRead(t *testing.T, dir string) map[string]func(args string) result {
	t.Helper()
	cold := []string{"--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	reader := start(t, with([]string{"reader"}, cold...)...)
	ways := map[string]func(string) result{}
	for name, flags := range map[string][]string{"dir": {"--dir", dir}, "catalog": cold, "reader": {"--server", reader.url}} {
		ways[name] = func(args string) result { return cli(t, "", with(strings.Fields(args), flags...)...) }
	}
	return ways
}

// readOnlyRows reads a stream through the embedded library.
func readOnlyRows(t *testing.T, dir, stream string) (rows string, _ error) {
	t.Helper()
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, ReadOnly: true})
	stopOnError(t, err)
	defer func() { stopOnError(t, db.Close()) }()
	for row, err := range db.Rows(t.Context(), stream, strandline.ReadOptions{}) {
		if err != nil {
			return rows, err
		}
		rows += string(row.Payload)
	}
	return rows, nil
}

func TestReadsIncludeAcknowledgedRows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	ways := waysToRead(t, dir)
	cli(t, "a\nb\n", "append", "old", "--server", up.url, "--ack", "shared").want(t, exitOK)
	cli(t, "c\nd\n", "append", "old", "--server", up.url).want(t, exitOK)
	cli(t, "e\n", "append", "new", "--server", up.url).want(t, exitOK)
	for way, read := range ways {
		for args, rows := range map[string]string{
			"cat old": "a b c d", "cat old --owner": "a b c d", "cat old --limit 3": "a b c", "cat old --limit 2": "a b",
			"cat old --from 2 --to 3": "b c", "cat old --from 4": "d", "cat old --from e1.t1.4": "d", "cat old --since 1h": "a b c d",
			"cat old --until 1h": "", "cat old --tail 3": "b c d", "tail old -n 1": "d", "cat old --from now": "",
			"tail old -f -n 2 --limit 2 --owner": "c d", "cat new": "e", "cat new --since 1h": "e", "tail new": "e",
			"consume new --name " + way: "e", "scan 0 --from 2": "old b old c old d new e", "cat --prefix ne": "new e",
			"cat old --published": "a b", "tail old -n 1 --published": "b", "scan 0 --published": "old a old b", "cat --prefix= --published": "old a old b",
		} {
			t.Run(way+" "+args, func(t *testing.T) { read(args).wantRows(t, rows, false) })
		}
		read("streams").wantOut(t, "STREAM LIVE FROM LAST STATE new start 1.5 live old start 1.4 live")
		read("streams --published").wantOut(t, "STREAM LIVE FROM LAST STATE old start 1.2 live")
		read("cat none").want(t, exitFailed, "no such stream")
		read("cat old -f --published").want(t, exitUsage, "--published")
	}
	cli(t, "", "cat", "old", "--published", "--server", up.url).wantRows(t, "a b", false)
	if rows, err := readOnlyRows(t, dir, "old"); err != nil || rows != "abcd" {
		t.Errorf("a read-only DB returned %q, %v", rows, err)
	}

	read := ways["dir"]
	read("consume old --name c --limit 1").wantRows(t, "a", false)
	read("cursors ls old --json").want(t, exitOK, `"lag": 3`)
	read("cursors ls --json").want(t, exitOK, `"lag": 3`)
	read("rm new").want(t, exitOK)
	cli(t, "f\n", "append", "new", "--server", up.url).want(t, exitOK)
	for _, read := range ways {
		read("cat new").wantRows(t, "f", false)
	}

	up.end(t)
	for _, read := range ways {
		read("cat old").wantRows(t, "a b c d", false)
		read("tail old -n 1 --owner").wantRows(t, "d", false)
		read("streams").want(t, exitOK)
	}
}

// wantIncomplete checks each reading command on a directory whose stream s has the published row a, and a
// local one. renew runs before each read, for a writer that would upload that row after some seconds.
func wantIncomplete(t *testing.T, dir, cause string, renew func()) {
	t.Helper()
	ways := waysToRead(t, dir)
	for way, read := range ways {
		ways[way] = func(args string) result {
			renew()
			return read(args)
		}
	}
	for way, read := range ways {
		for _, args := range []string{"cat s", "cat unknown", "tail s", "scan 0", "cat --prefix s", "streams", "streams --long"} {
			t.Run(way+" "+args, func(t *testing.T) { read(args).want(t, exitUnavailable, "--published") })
		}
		for _, args := range []string{"cat s --published", "tail s --published", "cat s --limit 1", "cat s --to 1", "tail s -f --limit 1"} {
			t.Run(way+" "+args, func(t *testing.T) { read(args).wantRows(t, "a", false) })
		}
		read("streams --published").want(t, exitOK)
	}
	read := ways["dir"]
	read("cat s").want(t, exitUnavailable, cause)
	if r := read("consume s --name c"); r.code != exitUnavailable || r.out != "a\n" {
		t.Errorf("consume: exit %d, rows %q, stderr %q", r.code, r.out, r.err)
	}
	read("cursors ls --json").want(t, exitOK, `"estimated": true`)
	renew()
	if rows, err := readOnlyRows(t, dir, "s"); !errors.Is(err, client.ErrIncomplete) {
		t.Errorf("a read-only DB returned %q, %v", rows, err)
	}
}

func TestReadsFailWithoutTheOwnerOfLocalRows(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	t.Cleanup(refusing.Close)
	dropping := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(dropping.Close)
	other := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, "x\ny\n", "append", "s", "--server", other.url).want(t, exitOK)
	for name, c := range map[string]struct{ advertise, cause string }{
		"dead": {dropping.URL, dropping.URL}, "no token": {refusing.URL, "--token-from"}, "address reused": {other.url, "another deployment"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			up := startUp(t, dir, "--shards", "1", "--segment-age", "1h", "--advertise", c.advertise)
			cli(t, "a\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
			for _, read := range waysToRead(t, dir) { // without local rows, nobody needs the owner
				read("cat s").wantRows(t, "a", false)
				read("streams").want(t, exitOK)
			}
			cli(t, "b\n", "append", "s", "--server", up.url).want(t, exitOK)
			wantIncomplete(t, dir, c.cause, func() {})
		})
	}
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Shards: 1})
		stopOnError(t, err)
		defer func() { stopOnError(t, db.Close()) }()
		_, err = db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("a")}}, strandline.AppendOptions{Ack: client.AckShared})
		stopOnError(t, err)
		wantIncomplete(t, dir, "embeds", func() {
			flushed := db.Flush(t.Context())
			if _, err := db.Append(t.Context(), "other", []byte("b")); errors.Join(flushed, err) != nil {
				t.Error(flushed, err)
			}
		})
	})
}

func TestFollowMovesToTheOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	cli(t, "a\n", "append", "s", "--server", up.url).want(t, exitOK)
	up.end(t)
	var out, errs lockedBuffer
	done := make(chan int, 1)
	go func() {
		done <- run(t.Context(), []string{"tail", "s", "-f", "--limit", "3", "--dir", dir}, streams{out: &out, err: &errs})
	}()
	eventually(t, "the published row is printed", func() bool { return out.String() == "a\n" })
	for _, row := range []string{"b\n", "c\n"} {
		up = startUp(t, dir, "--segment-age", "1h")
		cli(t, row, "append", "s", "--server", up.url).want(t, exitOK)
		eventually(t, "the unpublished row is printed", func() bool { return strings.HasSuffix(out.String(), row) })
		up.end(t)
	}
	if code := <-done; code != exitOK || out.String() != "a\nb\nc\n" {
		t.Errorf("exit %d: %q, %s", code, out.String(), errs.String())
	}
}

func TestReadsUseTheServerOfAppend(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1", "--segment-age", "1h")
	config := filepath.Join(t.TempDir(), "settings.yaml")
	if err := os.WriteFile(config, []byte("append:\n  server: "+up.url+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	command := func(args string) result { return cli(t, "a\n", with(strings.Fields(args), "--config", config)...) }
	command("append s").want(t, exitOK)
	for _, args := range []string{"cat s", "tail s", "consume s --name c"} {
		command(args).wantRows(t, "a", false)
	}
	command("cursors ls").want(t, exitOK, "1.2")
	command("rm s").want(t, exitFailed, "no deployment")
}

func TestDeletedStreamIsNamedOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	cli(t, "a\n", "append", "orders", "--server", up.url).want(t, exitOK)
	cli(t, "", "rm", "orders", "--server", up.url).want(t, exitOK)
	ways := waysToRead(t, dir)
	check := func() {
		for way, read := range ways {
			for _, args := range []string{"cat orders", "cat orders --published", "cat orders --from 1", "cat orders --from 1 --follow", "tail orders"} {
				if r := read(args); r.code != exitFailed || !strings.Contains(r.err, "deleted") || strings.Count(r.err, "orders") != 1 {
					t.Errorf("%s, %s: exit %d: %s", way, args, r.code, r.err)
				}
			}
		}
	}
	check()
	up.end(t)
	check()
}

func TestOnlyTheOwnerKnowsThatAStartIsBeyondItsRows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	cli(t, "a\nb\n", "append", "s", "--server", up.url).want(t, exitOK)
	ways := waysToRead(t, dir)
	for _, read := range []func(string) result{ways["dir"], ways["catalog"]} {
		read("cat s --after 1.1").wantRows(t, "b", false)
		read("cat s --after 1.2").wantRows(t, "", false)
		read("cat s --after 1.1 --follow --limit 1").wantRows(t, "b", false)
		for _, args := range []string{"cat s", "cat s --follow", "scan 0"} {
			read(args+" --after 1.9").want(t, exitUsage, "beyond the end")
		}
	}
}

func TestPrefixCursorPassesNoRowThatALimitedTokenHides(t *testing.T) {
	t.Parallel()
	k, dir := newKeyring(t, "root append,read", "team read --streams org/team/"), t.TempDir()
	up := startUp(t, dir, "--token-file", k.file, "--shards", "1", "--segment-age", "1h")
	for _, stream := range []string{"org/other", "org/team/s"} {
		cli(t, "row\n", "append", stream, "--server", up.url, "--token-from", k.from("root")).want(t, exitOK)
	}
	as := func(token, args string) result {
		return cli(t, "", with(strings.Fields(args), "--dir", dir, "--token-from", k.from(token))...)
	}
	as("team", "consume --prefix org/ --name c").want(t, exitFailed, "forbidden")
	as("team", "consume --prefix org/team/ --name c").wantRows(t, "org/team/s row", false)
	as("root", "consume --prefix org/ --name c").wantRows(t, "org/other row org/team/s row", false)
	as("team", "cat org/other").want(t, exitUnavailable, "--token-from", "--published")
}

func TestCatalogReadsSpareAnOwnerWithoutLocalRows(t *testing.T) {
	t.Parallel()
	owner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" { // the writer checks its own address
			t.Errorf("the owner got %s", r.URL)
		}
	}))
	t.Cleanup(owner.Close)
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--advertise", owner.URL)
	cli(t, "a\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
	read := waysToRead(t, dir)["catalog"]
	for _, args := range []string{"cat s", "tail s -f --limit 1", "consume s --name c", "consume s --name d -f --limit 1"} {
		read(args).wantRows(t, "a", false)
	}
	read("consume --prefix s --name c").wantRows(t, "s a", false)
	read("cursors ls").want(t, exitOK)
}
