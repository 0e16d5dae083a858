package localtier

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
)

func TestNotReadyWhileUploadsAreDenied(t *testing.T) {
	var deny atomic.Bool
	w := newWorldOn(t, 1, func(d objstore.Driver) objstore.Driver {
		return faultstore.Wrap(d, func(c faultstore.Call) faultstore.Fault {
			if deny.Load() && c.Op.Mutation() {
				return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrDenied}
			}
			return faultstore.Fault{}
		})
	})
	writer := w.open("a")
	s := writer.shards[0]
	deny.Store(true)
	w.mustAppend(writer, "s", AckLocal, "row")
	s.sealer.WantNow()
	eventually(t, s, "not ready", func() bool { return errors.Is(writer.Ready(), objstore.ErrDenied) })
	deny.Store(false)
	eventually(t, s, "ready", func() bool { return writer.Ready() == nil })
	w.mustClose(writer)
	w.checkStored()
}
