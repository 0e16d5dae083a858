package cli

import (
	"strings"
	"testing"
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
