package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/selftest/livecopy"
)

// failedOver is a deployment whose first writer was replaced with one unpublished row each in the
// streams alice and bob.
type failedOver struct {
	tier                 []string
	disk, from, newOwner string
}

func failOver(t *testing.T) failedOver {
	t.Helper()
	d, live := failedOver{tier: shared(t), disk: t.TempDir()}, t.TempDir()
	d.cli(t, "topology", "set", "--shards", "1").want(t, exitOK)
	old := startWriter(t, d.tier, live, "--segment-age", "1h", "--ack", "local")
	cli(t, "old", "append", "alice", "--ack", "shared", "--server", old.url).want(t, exitOK)
	cli(t, "secret", "append", "alice", "--server", old.url).want(t, exitOK)
	cli(t, "keep", "append", "bob", "--server", old.url).want(t, exitOK)
	stopOnError(t, livecopy.Dir(d.disk, live))
	d.from, d.newOwner = old.url, startWriter(t, d.tier, t.TempDir(), "--steal").url
	old.stop()
	<-old.done // it fails, because it is fenced
	old.done = nil
	return d
}

func (d failedOver) cli(t *testing.T, args ...string) result {
	t.Helper()
	return cli(t, "", with(args, d.tier...)...)
}

func TestSalvageSkipsAPurgedStream(t *testing.T) {
	t.Parallel()
	d := failOver(t)
	cli(t, "", "rm", "alice", "--purge", "--server", d.newOwner).want(t, exitOK)
	cli(t, "new", "append", "alice", "--server", d.newOwner).want(t, exitOK)
	cli(t, "later", "append", "bob", "--ack", "shared", "--server", d.newOwner).want(t, exitOK)
	d.cli(t, "writer", "--shards", "0", "--dir", d.disk, "--http", "127.0.0.1:0").want(t, exitFenced)

	salvage := []string{"salvage", "--all", "--dir", d.disk}
	d.cli(t, with(salvage, "--dry-run")...).want(t, exitOK, "1 row would be", `skipped: 1 row of stream "alice"`, `warning: stream "bob"`)
	d.cli(t, salvage...).want(t, exitOK, "1 row appended", `skipped: 1 row of stream "alice"`, "if_last=none")
	cli(t, "", "cat", "alice", "--server", d.newOwner).wantOut(t, "new")
	cli(t, "", "cat", "bob", "--server", d.newOwner).wantOut(t, "later keep")
	d.cli(t, "quarantine", "dismiss", d.from).want(t, exitFailed, "no failover")

	d.cli(t, with(salvage, "--include-deleted")...).want(t, exitOK, "1 row appended")
	cli(t, "", "cat", "alice", "--server", d.newOwner).wantOut(t, "new secret")
}

func TestStatusForgetsTheSalvageOfARunningWriter(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a writer to count its quarantine")
	}
	t.Parallel()
	d := failOver(t)
	d.cli(t, "writer", "--shards", "0", "--dir", d.disk, "--http", "127.0.0.1:0").want(t, exitFenced)
	startWriter(t, d.tier, d.disk, "--shards", "auto")
	eventually(t, "the writer reports its rows", func() bool { return strings.Contains(d.cli(t, "status").out, "2 quarantined rows") })
	d.cli(t, "salvage", "--all", "--dir", d.disk).want(t, exitOK)
	d.cli(t, "status").wantNot(t, "strandline salvage")
}

func TestFailoverIsReportedUntilDismissed(t *testing.T) {
	t.Parallel()
	d := failOver(t)
	d.cli(t, "status").want(t, exitOK, "Needs attention", "shard 0 after 1.1", "quarantine dismiss "+d.from)
	d.cli(t, "status", "--json", "--no-objects").want(t, exitOK, `"last_safe_seq": 1`)
	events := d.cli(t, "events")
	if events.want(t, exitOK, "stranded", d.from, "position 1.1"); strings.Count(events.out, "takeover") != 1 {
		t.Errorf("want one takeover:\n%s", events.out)
	}
	d.cli(t, "quarantine", "dismiss", d.newOwner).want(t, exitFailed, "no failover")
	d.cli(t, "quarantine", "dismiss", d.from).want(t, exitOK, "shard 0", "1.1")
	d.cli(t, "events").want(t, exitOK, "dismissed")
	if status := d.cli(t, "status"); strings.Contains(status.out, "dismiss") {
		t.Errorf("still reported:\n%s", status.out)
	}
	d.cli(t, "quarantine", "dismiss", d.from).want(t, exitFailed, "no failover")
}

func TestCursorAckWithoutATokenAfterATakeover(t *testing.T) {
	t.Parallel()
	d := failOver(t)
	cli(t, "", "cursors", "reset", "alice", "c", "--server", d.newOwner).want(t, exitOK)
	cli(t, "new\nnew\n", "append", "alice", "--server", d.newOwner).want(t, exitOK)
	c, err := client.New(client.Config{URL: d.newOwner})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.AckCursor(t.Context(), "alice", "c", "1.2"); !errors.Is(err, client.ErrForked) {
		t.Errorf("before a pull from the new owner: %v", err)
	}
	for _, err := range c.PullCursor(t.Context(), "alice", "c", 0) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.AckCursor(t.Context(), "alice", "c", "1.2"); err != nil {
		t.Errorf("after the pull: %v", err)
	}
}
