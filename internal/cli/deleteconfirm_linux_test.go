package cli

import (
	"strings"
	"testing"
)

func TestDeletesShowTheirSizeAndAsk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir, "--kafka", "127.0.0.1:0", "--shared-window", "1ms", "--segment-age", "1h")
	words := func(line string) []string { return with(strings.Fields(line), "--server", w.url) }
	script := func(line string) result { return cli(t, "1\n2\n", words(line)...) }
	script("topics create t --partitions 2").want(t, exitOK)
	for _, rest := range []string{"s --ack shared", "s2 --ack shared", "topics/t/0 --ack shared", "s", "new", "topics/t/1"} {
		script("append "+rest).want(t, exitOK)
	}
	for _, target := range []string{" --server " + w.url, " --dir " + dir} {
		for line, size := range map[string]string{
			"rm s": "has 4 rows (", "rm new --json": "has 2 rows (2 B).", "rm --prefix s": "has 6 rows (", "topics delete t": "2 partitions with 4 records (",
		} {
			onTerminal(t, "n\n", strings.Fields(line+target)...).want(t, exitUsage, size, "[y/N]")
		}
		for _, line := range []string{"rm none", "topics delete none"} {
			onTerminal(t, "n\n", strings.Fields(line+target)...).want(t, exitFailed, "no such")
		}
	}
	script("cat s").wantOut(t, "1 2 1 2")
	onTerminal(t, "y\n", words("rm s")...).want(t, exitOK, "s: deleted")
	onTerminal(t, "y\n", words("rm s --purge")...).want(t, exitOK, "has 0 rows", "also purges")
	script("append s").want(t, exitOK)
	onTerminal(t, "\x04", words("rm s")...).want(t, exitUsage, "has 2 rows")
	script("rm s").wantNot(t, "[y/N]")

	beginTransaction(t, dir, "job")
	onTerminal(t, "n\n", words("transactions abort job")...).want(t, exitUsage, "[y/N]")
	for _, line := range []string{"transactions abort job", "rm s2", "topics delete t"} {
		onTerminal(t, "n\n", words(line+" --yes")...).wantNot(t, "[y/N]")
	}
	script("explain topics/t/0 last").want(t, exitOK, `topic "t" was deleted`)
	script("topics create t").want(t, exitOK)
	script("explain topics/t/0 last").want(t, exitOK, "earlier topic")

	script("retention protect new").want(t, exitOK)
	script("topics alter t --set deletion.protection=true").want(t, exitOK)
	for _, line := range []string{"rm new", "topics delete t"} {
		onTerminal(t, "n\n", words(line)...).want(t, exitFailed, "deletion protection is on")
	}
}

func TestDeleteAsksWithoutTheRightToCount(t *testing.T) {
	t.Parallel()
	keys := newKeyring(t, "root admin,append")
	up := startUp(t, t.TempDir(), "--shards", "1", "--token-file", keys.file)
	rest := []string{"s", "--server", up.url, "--token-from", keys.from("root")}
	cli(t, "row\n", with([]string{"append"}, rest...)...).want(t, exitOK)
	onTerminal(t, "y\n", with([]string{"rm"}, rest...)...).want(t, exitOK, "unknown number", "[y/N]", "s: deleted")
}
