package localtier

import (
	"testing"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
)

func TestOpenMigratesAnOldDeployment(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	wantLevel := func(want formatlevel.Level) {
		t.Helper()
		if got, err := formatlevel.Read(t.Context(), w.cat); err != nil || got != want {
			t.Errorf("level %d, want %d: %v", got, want, err)
		}
	}
	wantLevel(formatlevel.Release03)
	w.mustClose(w.open("a"))
	wantLevel(formatlevel.Release07)
}
