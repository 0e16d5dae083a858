package streamops

import (
	"errors"
	"testing"
)

func TestDeletePrefixWorksInBatches(t *testing.T) {
	w := newWorld(t)
	w.write("t", "t0", "t/")
	w.write(numbered("t/", 2500)...)
	if _, err := w.DeletePrefix(w.ctx, "", DeleteOptions{}); !errors.Is(err, ErrInvalid) {
		t.Errorf("empty prefix: %v", err)
	}
	for i, want := range []int{2501, 0} {
		w.calls.Store(0)
		got, err := w.DeletePrefix(w.inSession(), "t/", DeleteOptions{})
		if err != nil || got.Streams != want || len(got.Sample) != min(want, sampleSize) || w.calls.Load() > 7+2 { // two read the terms for the prefix's record
			t.Errorf("run %d: %+v, %v, in %d catalog operations", i, got, err, w.calls.Load())
		}
	}
	w.wantRows("t", 1)
	w.wantRows("t0", 2)
}
