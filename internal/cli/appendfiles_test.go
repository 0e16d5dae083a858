package cli

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAppendSeveralFiles(t *testing.T) {
	t.Parallel()
	up, dir := startUp(t, t.TempDir(), "--shards", "1"), t.TempDir()
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := w.Write([]byte("\ufeff3\n"))
	stopOnError(t, firstOf(err, w.Close()))
	for name, text := range map[string]string{"a": "1\n2", "b,gz": compressed.String(), "empty": "", "bad": "4\n{\n"} {
		stopOnError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	run := func(line string) result {
		return cli(t, "in", with(strings.Fields(strings.ReplaceAll(line, "@", "--file="+dir+"/")), "--server", up.url)...)
	}
	run("append s @a @empty --file - @b,gz").wantNot(t, "warning")
	run("append s @a @missing").want(t, exitFailed, "missing")
	run("append s @a @.").want(t, exitFailed, "directory")
	run("append s @a @bad --format json --producer p --sequence 1").want(t, exitFailed, "bad", "0 rows")
	run("cat s").wantOut(t, "1 2 in 3")

	run("append once @a @b,gz --producer p --sequence 1").want(t, exitOK, "3 rows")
	run("append once @a @b,gz --producer p --sequence 1").want(t, exitOK, "nothing new")
	run("cat once").wantOut(t, "1 2 3")
	run("append first @a @b,gz --if-last none").want(t, exitOK, "3 rows")
	run("append raw @a @a --format raw").want(t, exitOK, "2 rows", "given again")

	run("append part @a @bad @b,gz --format json").want(t, exitFailed, `bad": line 2`, "1 earlier file and 1 acknowledged row")
	run("cat part").wantOut(t, "1 2 4")
}
