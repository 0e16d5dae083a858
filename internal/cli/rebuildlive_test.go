package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/recovery/witness"
)

func TestRebuildRefusesAnIdleWriter(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	w := startWriter(t, tier, t.TempDir())
	private := with(tier[2:], "--catalog", "sqlite://"+filepath.Join(t.TempDir(), "private.db")) // the same bucket

	r := cli(t, "", with([]string{"cat", "s"}, private...)...)
	r.want(t, exitFailed, "no catalog")
	r.lacks(t, "strandline rebuild")
	cli(t, "", with([]string{"rebuild", "--yes"}, private...)...).want(t, exitFailed, "nothing was changed", "open for writing", "--force")
	cli(t, "", with([]string{"rebuild", "--yes"}, tier...)...).want(t, exitFailed, w.url, "is ready")
	cli(t, "row", "append", "s", "--ack", "shared", "--server", w.url).want(t, exitOK)
}

func TestReadCommandsDoNotAdviseARebuild(t *testing.T) {
	t.Parallel()
	for message, kept := range map[string]string{
		witness.Stale("it is behind").Error():                                                    "it is behind",
		witness.Rebuilding("s3://b").Error():                                                     "wait for it",
		"old; point --catalog at the rebuilt catalog, or run strandline rebuild":                 "the rebuilt catalog",
		"corrupt; stop all processes, keep a copy of the database, and run strandline rebuild":   "corrupt",
		"no table; if the database was dropped, stop all processes and run `strandline rebuild`": "no table",
	} {
		got, _, _ := strings.Cut(adviceFor(&cobra.Command{Use: "cat"}, message), "\n")
		if !strings.HasSuffix(got, kept) {
			t.Errorf("%q became %q", message, got)
		}
		if got := adviceFor(&cobra.Command{Use: "writer"}, message); got != message {
			t.Errorf("an operator gets %q", got)
		}
	}
}
