package cli

import (
	"errors"
	"testing"

	"github.com/strandline/strandline"
)

func TestEmbeddedDataOpensInCLI(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Append(t.Context(), "s", []byte("library"))
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	up := startUp(t, dir)
	cli(t, "server\n", "append", "s", "--server", up.url).want(t, exitOK)
	up.end(t)
	cli(t, "", "cat", "s", "--dir", dir).want(t, exitOK, "library\nserver\n")
	cli(t, "", "fsck", "--dir", dir).want(t, exitOK)
}
