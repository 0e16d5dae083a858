package main

import (
	"crypto/rand"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

const incompleteWarning = "recent rows may be missing"

// wantRows fails unless a command succeeded, printed these rows, and warned as expected.
func (r result) wantRows(t *testing.T, rows string, warns bool) {
	t.Helper()
	if got := strings.Join(strings.Fields(r.out), " "); r.code != exitOK || got != rows || strings.Contains(r.err, incompleteWarning) != warns {
		t.Errorf("exit %d, rows %q, stderr %q; want rows %q, warning %v", r.code, got, r.err, rows, warns)
	}
}

func TestReadsIncludeAcknowledgedRows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	read := func(args string) result { return cli(t, "", with(strings.Fields(args), "--dir", dir)...) }
	cli(t, "a\nb\n", "append", "old", "--server", up.url, "--ack", "shared").want(t, exitOK)
	cli(t, "c\nd\n", "append", "old", "--server", up.url).want(t, exitOK)
	cli(t, "e\n", "append", "new", "--server", up.url).want(t, exitOK)
	for args, rows := range map[string]string{
		"cat old": "a b c d", "cat old --owner": "a b c d", "cat old --limit 3": "a b c", "cat old --limit 2": "a b",
		"cat old --from 2 --to 3": "b c", "cat old --from 4": "d", "cat old --from e1.t1.4": "d", "cat old --since 1h": "a b c d",
		"cat old --tail 3": "b c d", "tail old -n 1": "d", "cat old --from now": "", "tail old -f -n 2 --limit 2": "c d",
		"cat new": "e", "cat new --since 1h": "e", "tail new": "e", "consume new --name c": "e",
		"scan 0 --from 2": "old b old c old d new e",
	} {
		t.Run(args, func(t *testing.T) { read(args).wantRows(t, rows, false) })
	}
	read("consume old --name c --limit 1").wantRows(t, "a", false)
	read("cursors ls old --json").want(t, exitOK, `"lag": 3`)
	read("cursors ls --json").want(t, exitOK, `"lag": 3`)
	read("streams").wantOut(t, "STREAM LIVE FROM LAST STATE new start 1.5 live old start 1.4 live")
	read("cat none").want(t, exitFailed, "no such stream")

	cold := []string{"--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	cli(t, "", with(cold, "cat", "old")...).wantRows(t, "a b", false)
	cli(t, "", with(cold, "cat", "old", "--owner")...).want(t, exitUsage, "--server")

	reader := start(t, with([]string{"reader"}, cold...)...)
	served := func(args string) result { return cli(t, "", with(strings.Fields(args), "--server", reader.url)...) }
	served("cat old").wantRows(t, "a b", true)
	served("tail old -n 1").wantRows(t, "b", true)
	served("streams").want(t, exitOK, incompleteWarning)
	served("cat old --to 2").wantRows(t, "a b", false)
	served("cat old --owner").wantRows(t, "a b c d", false)
	served("cat new --owner").wantRows(t, "e", false)
	served("cat new").want(t, exitFailed, "no such stream", incompleteWarning)

	read("rm new").want(t, exitOK)
	cli(t, "f\n", "append", "new", "--server", up.url).want(t, exitOK)
	read("cat new").wantRows(t, "f", false)

	up.end(t)
	for _, via := range []func(string) result{read, served} {
		via("cat old").wantRows(t, "a b c d", false)
		via("tail old -n 1 --owner").wantRows(t, "d", false)
	}
	read("streams").wantNot(t, incompleteWarning)
}

// wantWarnings checks each reading command on a directory whose stream s has the published row a.
func wantWarnings(t *testing.T, dir, cause string) {
	t.Helper()
	read := func(args string) result { return cli(t, "", with(strings.Fields(args), "--dir", dir)...) }
	for _, args := range []string{"cat s", "tail s", "tail s -f --limit 1", "consume s --name " + rand.Text()} {
		read(args).wantRows(t, "a", true)
	}
	for _, args := range []string{"scan 0", "streams", "streams --long", "cursors ls"} {
		read(args).want(t, exitOK, incompleteWarning, cause)
	}
	read("cat s --owner").want(t, exitUnavailable)
	read("tail s --owner").want(t, exitUnavailable)
}

func TestReadsWarnWithoutTheOwner(t *testing.T) {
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
			cli(t, "b\n", "append", "s", "--server", up.url).want(t, exitOK)
			wantWarnings(t, dir, c.cause)
		})
	}
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Shards: 1})
		if err != nil {
			t.Fatal(err)
		}
		_, err = db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("a")}}, strandline.AppendOptions{Ack: client.AckShared})
		wantWarnings(t, dir, "embeds")
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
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
