package catalog

import (
	"errors"
	"testing"
)

func FuzzParseDeadBytes(f *testing.F) {
	for _, id := range []string{"pack/a 1000 2000 5", "k 1 2 -3", "k 1 2", "k 01 2 3", "k 9223372036854775807 0 0", ""} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		d, err := ParseDeadBytes(id)
		if err != nil && !errors.Is(err, ErrCorrupt) || err == nil && (d.ID() != id || d.Bytes < 0) {
			t.Errorf("%q: %+v, %v", id, d, err)
		}
	})
}
