package cli

import (
	"strings"
	"testing"
)

func TestEraseShowsTheCountAndAsks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir, "--segment-age", "1h")
	words := func(line string) []string { return with(strings.Fields(line), "--server", w.url) }
	cli(t, `{"id":1}`+"\n"+`{"id":2}`+"\n"+`{"id":3}`+"\n", words("append e/1")...).want(t, exitOK)
	cli(t, "text\n", words("append e/2")...).want(t, exitOK)

	onTerminal(t, "n\n", "erase", "--dir", dir, "--prefix", "", "--where", "id=2").want(t, exitUsage, "Found 1 row in 1 stream", "e/2", "[y/N]")
	cli(t, "2\r\n3\r\n", words("erase --prefix e/ --where-file id=- --dry-run")...).want(t, exitDamage, "Would erase 2 rows", "not valid JSON")
	onTerminal(t, "y\n", words("erase --stream e/1 --where id=2")...).want(t, exitOK, "Erased 1 row", "strandline receipts show")
	cli(t, "", words("cat e/1")...).wantOut(t, `{"id":1} {"id":3}`)
}
