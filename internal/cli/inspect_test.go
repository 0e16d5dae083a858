package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/segment"
)

func TestInspectFindsACorruptChunk(t *testing.T) {
	x := audittest.New(t, memstore.Options{})
	key := segment.SlotKey(x.Chain, x.Slot(audittest.Write{Stream: "bad", Rows: 1, Size: 200}))
	refs, err := x.DB.Liveness(x.Ctx(), key)
	x.Must(err)
	path, body := filepath.Join(t.TempDir(), "object"), bytes.Clone(x.Mem.Dump()[key])
	x.Must(os.WriteFile(path, body, 0o600))
	cli(t, "", "inspect", path).want(t, exitOK)
	body[refs[0].Offset] ^= 1
	x.Must(os.WriteFile(path, body, 0o600))
	cli(t, "", "inspect", path).want(t, exitDamage, "PROBLEM", `chunk of stream "bad"`)
}
