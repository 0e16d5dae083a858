package objstore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestRefusedCopyIsUploaded(t *testing.T) {
	for _, refusal := range []error{objstore.ErrUnsupported, objstore.ErrInvalid, objstore.ErrDenied, objstore.ErrPrecondition} {
		synctest.Test(t, func(t *testing.T) {
			m, body := mem(t, memstore.Options{MinPart: 50}), numbers(1000)
			src := put(t, m, "src", body)
			d := faultstore.Wrap(m, script(objstore.OpCopyPart, faultstore.Fault{Kind: faultstore.NotApplied, Err: refusal}))
			s := newStore(t, d, func(c *objstore.Config) { c.PartSize = 100 })
			copyTo := func(key string, wantCopied, wantRequests int64) {
				w := s.NewWriter(t.Context(), key, objstore.UploadOptions{})
				if err := w.CopyRange(objstore.CopySource{Key: "src", ETag: src.ETag, Offset: 7, Length: 350}); err != nil {
					t.Fatal(err)
				}
				if _, err := w.Commit(); err != nil {
					t.Fatal(err)
				}
				wantBytes(t, m, key, body[7:357])
				through, copied := w.Moved()
				if requests := s.Counters().Requests[objstore.OpCopyPart]; copied != wantCopied || through+copied != 350 || requests != wantRequests {
					t.Errorf("%v, %s: %d bytes uploaded, %d copied, %d copy requests", refusal, key, through, copied, requests)
				}
			}
			copyTo("refused", 0, 1)
			copyTo("remembered", 0, 1)
			time.Sleep(time.Hour)
			copyTo("retried", 350, 2)
		})
	}
}

func TestChangedSourceIsNotARefusedCopy(t *testing.T) {
	m := mem(t, memstore.Options{MinPart: 50})
	put(t, m, "src", numbers(1000))
	s := newStore(t, m)
	w := s.NewWriter(t.Context(), "dst", objstore.UploadOptions{})
	if err := w.CopyRange(objstore.CopySource{Key: "src", ETag: "stale", Length: 350}); err != nil {
		t.Fatal(err)
	}
	_, err := w.Commit()
	wantKind(t, err, objstore.ErrPrecondition)
	if !s.Capabilities().RangeCopy {
		t.Error("range copies were turned off")
	}
}
