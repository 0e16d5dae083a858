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
	cli(t, "id 2\n", words("append e/2")...).want(t, exitOK)

	onTerminal(t, "n\n", "erase", "--dir", dir, "--prefix", "", "--where", "id=2").want(t, exitUsage, "Found 1 row in 1 stream", "e/2", "[y/N]")
	cli(t, "2\r\n3\r\n", words("erase --prefix e/ --where-file id=- --dry-run")...).want(t, exitDamage, "Would erase 2 rows", "e/2 1.")
	onTerminal(t, "y\n", words("erase --stream e/1 --where id=2")...).want(t, exitOK, "Erased 1 row", "strandline receipts show")
	cli(t, "", words("cat e/1")...).wantOut(t, `{"id":1} {"id":3}`)

	piped := words("erase --stream e/1 --where-file id=-")
	pipedOnTerminal(t, strings.NewReader(`"3"`), "n\n", piped...).want(t, exitUsage, "Found 1 row", "[y/N]")
	pipedOnTerminal(t, strings.NewReader(`"3"`), "y\n", piped...).want(t, exitOK, "[y/N]", "Erased 1 row")

	cli(t, "", words("erase --dry-run --stream e/1 --where id==1")...).want(t, exitOK, "No row matched", "one equals sign")
	for line, text := range map[string]string{
		"--stream e/1 --where ID=5": `the field "ID"`, "--prefix nope/ --contains x": `the prefix "nope/"`, "--stream e/1 --contains 1 --contains=-": "value 2 of --contains",
	} {
		cli(t, "", words("erase --dry-run "+line)...).want(t, exitUsage, text)
	}
	cli(t, "", words("erase --stream none --contains x --yes")...).want(t, exitFailed, "--topic")
	if got := cli(t, "", words("erase --stream e/1 --key 1 --yes")...); !strings.HasPrefix(got.err, "strandline: only the records") {
		t.Errorf("--key on a plain stream: %s", got.err)
	}

	cli(t, "", words("retention protect e/")...).want(t, exitOK)
	cli(t, "", words("erase --stream e/1 --where id=1 --dry-run")...).want(t, exitOK, "Would erase 1 row", "would be refused")
	got := onTerminal(t, "y\n", words("erase --stream e/1 --where id=1")...)
	got.want(t, exitFailed, "deletion protection")
	if strings.Contains(got.out, "[y/N]") {
		t.Errorf("it asked despite the protection: %s", got.out)
	}
}
