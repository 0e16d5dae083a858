package cleaner

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestMovedObjectsMayBeOldCopies(t *testing.T) {
	cleaned := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	moved := cleaned.Add(24 * time.Hour)
	store, err := objstore.New(memstore.New(memstore.Options{Clock: func() time.Time { return moved }}), objstore.Config{})
	if err == nil {
		_, err = store.PutOnce(t.Context(), segment.StampKey(), []byte("{}"), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	later := moved.Add(time.Minute)
	for stored, want := range map[time.Time]time.Time{moved.Add(-time.Hour): cleaned, moved.Add(time.Millisecond): cleaned, later: later} {
		objects := []objstore.Info{{Modified: stored}}
		if err := backdateMoved(t.Context(), store, objects, cleaned, time.Hour); err != nil || !objects[0].Modified.Equal(want) {
			t.Errorf("an object of %v counts as of %v, want %v: %v", stored, objects[0].Modified, want, err)
		}
	}
}
