package mirror_test

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

func TestRepeatedProofHasTheSameBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		x, table, publish := mirroring(t)
		publish()
		keys, err := mirror.StoredKeys(ctx, x.Classes)
		x.Must(err)
		proveAndDelete := func() []byte {
			x.Must(mirror.ProvePublished(ctx, table, x.Classes, keys))
			stored, err := mirror.StoredKeys(ctx, x.Classes)
			x.Must(err)
			proofs := slices.DeleteFunc(stored, func(id mirrortable.KeyID) bool { return slices.Contains(keys, id) })
			if len(proofs) != 1 {
				t.Fatalf("%d proofs, want 1", len(proofs))
			}
			name := mirror.KeyObject(proofs[0])
			body, _, err := x.Store.ReadAll(ctx, name, 1<<10)
			x.Must(err)
			_, err = x.Store.Delete(ctx, []string{name})
			x.Must(err)
			return body
		}
		if first, second := proveAndDelete(), proveAndDelete(); !bytes.Equal(first, second) {
			t.Errorf("the proof was %x, and then %x", first, second)
		}
		x.Must(mirror.ProvePublished(ctx, table, x.Classes, keys)) // for the final fsck
	})
}
