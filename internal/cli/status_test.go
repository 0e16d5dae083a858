package cli

import (
	"strings"
	"testing"
	"time"
)

func TestDueText(t *testing.T) {
	for want, d := range map[string]time.Duration{"in 39s": 39 * time.Second, "since 1m0s": -time.Minute, "now": time.Millisecond} {
		if got := dueText(d); got != want {
			t.Errorf("due %v from now: %q, want %q", d, got, want)
		}
	}
}

func TestStatusOfDeployment(t *testing.T) {
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "2")
	for _, stream := range []string{"kept", "deleted"} {
		cli(t, "x\n", "append", stream, "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	cli(t, "", "rm", "deleted", "--dir", dir).want(t, exitOK)
	var r result
	eventually(t, "the auditor has registered", func() bool {
		r = cli(t, "", "status", "--dir", dir)
		return !strings.Contains(r.out, "No auditor")
	})
	if !strings.HasPrefix(r.out, "Healthy. 2 shards, 1 stream, all rows uploaded.\n") || strings.Contains(r.out, "CONDEMNED") {
		t.Errorf("%+v", r)
	}
	cli(t, "", "status", "--dir", dir, "--verbose").want(t, exitOK, "Healthy.", "CONDEMNED", "OBJECTS")
	cli(t, "", "status", "--dir", dir, "--json").want(t, exitOK, `"problems": []`, `"met": true`, "stored in one directory")
	up.end(t)
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "Needs attention", "shards 0-1", "strandline up")

	up = startUp(t, dir, "--min-free-disk", "1EiB")
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "Needs attention", "--min-free-disk")
	eventually(t, "the restarted auditor has registered", func() bool {
		r = cli(t, "", "status", "--dir", dir)
		return !strings.Contains(r.out, "No auditor")
	})
	r.want(t, exitOK, ", 1 auditor\n")
	up.end(t)
}
