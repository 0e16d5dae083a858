package cli

import (
	"strings"
	"testing"
)

func TestProtectedPrefixRefusesDeletes(t *testing.T) {
	t.Parallel()
	d := newDataSet(t, "sqlite")
	direct := func(line string) result { return cli(t, "", d.args(strings.Fields(line)...)...) }
	direct("topology set --shards 1").want(t, exitOK)
	direct("retention protect logs/audit/").want(t, exitOK)
	direct("retention protect").wantOut(t, "PROTECTED PREFIX logs/audit/")
	for _, line := range []string{"rm logs/audit/a --purge --force", "rm --prefix logs/", "trim logs/audit/a 2", "trim logs/audit/a --before 1d"} {
		direct(line).want(t, exitFailed, `retention unprotect "logs/audit/"`)
	}
	direct("retention unprotect logs/audit/0/").want(t, exitFailed, `"logs/audit/" covers it`)
	direct("retention unprotect logs/").want(t, exitFailed, "not a protected prefix")
	direct("retention unprotect logs/audit/").want(t, exitOK)
	direct("retention protect --json").wantOut(t, "[]")
	direct("rm --prefix logs/ --yes").want(t, exitOK)
}
