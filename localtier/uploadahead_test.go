package localtier

import (
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestBacklogIsUploadedAheadAndCompletedInOrder(t *testing.T) {
	for _, event := range []string{"none", "failure", "takeover", "sealed during an upload"} {
		t.Run(event, func(t *testing.T) {
			var w *world
			var created, completes atomic.Int64
			queued, resume := make(chan struct{}), make(chan struct{})
			w = newWorldOn(t, 1, func(d objstore.Driver) objstore.Driver {
				return faultstore.Wrap(d, func(c faultstore.Call) (f faultstore.Fault) {
					switch c.Op {
					case objstore.OpPut:
						if c.Key != segment.WitnessKey() {
							f.Before = func() { <-queued }
						}
					case objstore.OpCreateUpload:
						created.Add(1)
					case objstore.OpComplete:
						if row := w.chain(0); c.Key > segment.SlotKey(row.Chain, row.AbsorbedEnd) {
							t.Errorf("%s is completed before slot %d is absorbed", c.Key, row.AbsorbedEnd)
						}
						f.Before = func() { <-resume }
						if completes.Add(1) == 2 && event == "failure" {
							f.Kind, f.Err = faultstore.NotApplied, objstore.ErrConflict
						}
					}
					return f
				})
			})
			a := w.open("a")
			s := a.shards[0]
			w.mustAppend(a, "s", AckLocal, "blocks the queue")
			mustSeal(t, s)
			payload := make([]byte, smallSlot)
			release := sync.OnceFunc(func() { close(queued) })
			for i := range 6 {
				if i == 1 && event == "sealed during an upload" {
					release()
					eventually(t, s, "the first upload is completing", func() bool { return completes.Load() == 1 })
				}
				_, err := rand.Read(payload)
				noError(t, err)
				w.mustAppend(a, "s", AckLocal, string(payload))
				mustSeal(t, s)
			}
			release()
			eventually(t, s, "several uploads are in flight", func() bool { return created.Load() == 1+maxAhead })
			var want error
			if event == "takeover" {
				w.mustClose(w.open("b", steal))
				w.acked["s"], want = w.acked["s"][:1], ErrFenced
			}
			close(resume)
			if err := a.Close(t.Context()); !errors.Is(err, want) {
				t.Errorf("close: %v, want %v", err, want)
			}
			uploads, err := w.mem.ListUploads(t.Context(), "seg/")
			noError(t, err)
			if len(uploads) > 0 || event == "none" && created.Load() != 6 {
				t.Errorf("%d uploads were created and %d remain", created.Load(), len(uploads))
			}
			if !s.limits.uploads.large.TryAcquire(DefaultPublishing * publishingUnit) {
				t.Error("the upload budget leaked")
			}
			w.checkStored()
		})
	}
}
