package localtier

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
)

// An import retries after ErrBackpressure, and looks for the shard's next owner after ErrClosed.
func TestImportOutOfContactGetsRetryableErrors(t *testing.T) {
	w := newWorld(t, 1)
	a := w.open("a")
	defer w.mustClose(a)
	s := a.shards[0]
	s.contact.Lapse(time.Now().Add(time.Hour)) // no poll renews the contact before then

	// A directory that is not empty can be neither replaced nor removed.
	note := filepath.Join(s.dir, "contact.json")
	noError(t, os.Remove(note))
	noError(t, os.MkdirAll(filepath.Join(note, "child"), 0o700))
	imported := partitions.NewImport("s", 0, nil, new(atomic.Bool))
	_, _, err := s.enqueueImport(t.Context(), imported, 0)
	if !errors.Is(err, ErrBackpressure) {
		t.Errorf("with an unwritable contact file: got %v, want ErrBackpressure", err)
	}

	s.contact.Close()
	_, _, err = s.enqueueImport(t.Context(), imported, 0)
	if !errors.Is(err, ErrClosed) {
		t.Errorf("with a closed directory: got %v, want ErrClosed", err)
	}
}
