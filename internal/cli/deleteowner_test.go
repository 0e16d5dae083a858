package cli

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestDeletesReachTheOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	direct := func(args string) result { return cli(t, "", with(strings.Fields(args), "--dir", dir)...) }
	for stream, args := range map[string]string{
		"whole": "rm whole --json", "purged": "rm purged --purge", "p/1": "rm --prefix p/ --yes", "aged": "trim aged --before 2999-01-01",
	} {
		cli(t, "a\nb\n", "append", stream, "--server", up.url).want(t, exitOK)
		direct(args).want(t, exitOK)
		cli(t, "c\n", "append", stream, "--server", up.url, "--ack", "shared").want(t, exitOK)
		direct("cat "+stream).wantRows(t, "c", false)
	}
	cli(t, "a\nb\n", "append", "s", "--server", up.url).want(t, exitOK)
	direct("rm --prefix s --dry-run").want(t, exitOK, "matches 1 stream")
	direct("trim s 14").want(t, exitOK)
	direct("cat s").wantRows(t, "b", false)
}

func TestDeleteOfAStreamThatAwaitsSalvageSaysSo(t *testing.T) {
	t.Parallel()
	tier, name := shared(t), streamOf(4, 3)
	leaveUnpublished(t, tier, t.TempDir(), name, "one\n")
	next := startWriter(t, tier, t.TempDir(), "--steal")
	cli(t, "", "trim", name, "--before", "2999-01-01", "--yes", "--server", next.url).want(t, exitFailed, "no such stream", "await salvage")
	cli(t, "", "rm", name, "--server", next.url).want(t, exitFailed, "no such stream", "await salvage")
}

func TestDeletesNeedOnlyTheAdminScope(t *testing.T) {
	t.Parallel()
	k, dir := newKeyring(t, "a admin", "r read", "w append"), t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h", "--token-file", k.file)
	as := func(token, args string) result {
		return cli(t, "x\n", with(strings.Fields(args), "--token-from", filepath.Join(k.dir, token))...)
	}
	as("w", "append s --server "+up.url).want(t, exitOK)
	as("r", "rm s --dir "+dir).want(t, exitFailed, "nothing was deleted", "admin")
	as("r", "rm s --force --dir "+dir).want(t, exitFailed, "nothing was deleted", "admin")
	as("a", "rm --prefix s --dry-run --dir "+dir).want(t, exitOK, "matches 1 stream")
	as("a", "cursors reset s c --to end --dir "+dir).want(t, exitOK, "1.2")
	as("a", "rm s --dir "+dir).want(t, exitOK, "deleted")
}

// wantDeletesRefused needs a directory whose stream s has the published row a, and a writer that cannot be asked.
func wantDeletesRefused(t *testing.T, dir, cause string) {
	t.Helper()
	direct := func(args string) (r result) {
		// On a busy machine, the probe of the owner's address can time out, which is another cause.
		eventually(t, args+" gets a response to its probe", func() bool {
			r = cli(t, "", with(strings.Fields(args), "--dir", dir)...)
			timedOut := r.code == exitFailed && strings.Contains(r.err, context.DeadlineExceeded.Error())
			return !timedOut
		})
		return r
	}
	for _, args := range []string{"rm s", "rm s --purge", "rm --prefix s --yes", "rm --prefix none"} {
		direct(args).want(t, exitFailed, "nothing was deleted", cause, "--force")
	}
	for _, args := range []string{"trim s --before 2999-01-01", "trim s 3"} {
		r := direct(args)
		if r.want(t, exitFailed, "nothing was deleted", cause); strings.Contains(r.err, "--force") {
			t.Errorf("%s recommends a delete: %s", args, r.err)
		}
	}
	direct("rm --prefix none --dry-run").want(t, exitOK, incompleteWarning)
	direct("trim s --before 2000-01-01").want(t, exitOK)
	direct("cat s --published").wantRows(t, "a", false)
	direct("cursors reset s c --to end").want(t, exitFailed, "not moved", cause)
	direct("cursors reset s c").want(t, exitOK)
	direct("rm unpublished").want(t, exitFailed, "--force")
	direct("rm unpublished --force").want(t, exitOK, "no uploaded rows", "including those of other streams", "were taken from their writers")
	direct("events").want(t, exitOK, "unpublished", "takeover")
}

func TestDeletesFailWithoutTheOwner(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	t.Parallel()
	t.Run("address reused", func(t *testing.T) {
		t.Parallel()
		other := startUp(t, t.TempDir(), "--shards", "1")
		cli(t, "x\n", "append", "s", "--server", other.url).want(t, exitOK)
		dir := t.TempDir()
		up := startUp(t, dir, "--shards", "1", "--segment-age", "1h", "--advertise", other.url)
		cli(t, "a\n", "append", "s", "--server", up.url, "--ack", "shared").want(t, exitOK)
		cli(t, "b\n", "append", "s", "--server", up.url).want(t, exitOK)
		wantDeletesRefused(t, dir, "another deployment")
		cli(t, "", "cat", "s", "--server", other.url).wantRows(t, "x", false)
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Shards: 1})
		if err != nil {
			t.Fatal(err)
		}
		_, err = db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("a")}}, strandline.AppendOptions{Ack: client.AckShared})
		wantDeletesRefused(t, dir, "embeds")
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
	})
}
