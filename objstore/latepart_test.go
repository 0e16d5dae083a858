package objstore_test

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

// lateParts stores an upload's first part again just before the upload completes.
type lateParts struct {
	*memstore.Driver
	timeOut func(op objstore.Op) error // of the first attempt at that part
}

func (l lateParts) UploadPart(ctx context.Context, key, id string, n int, body io.ReadSeeker, size int64) (objstore.Part, error) {
	if err := l.timeOut(objstore.OpUploadPart); err != nil {
		return objstore.Part{}, err
	}
	return l.Driver.UploadPart(ctx, key, id, n, body, size)
}

func (l lateParts) CopyPart(ctx context.Context, key, id string, n int, src objstore.CopySource) (objstore.Part, error) {
	if err := l.timeOut(objstore.OpCopyPart); err != nil {
		return objstore.Part{}, err
	}
	return l.Driver.CopyPart(ctx, key, id, n, src)
}

func (l lateParts) Complete(ctx context.Context, key, id string, parts []objstore.Part, opts objstore.PutOptions) (objstore.Info, error) {
	if _, err := l.Driver.UploadPart(ctx, key, id, 1, bytes.NewReader(make([]byte, parts[0].Size)), parts[0].Size); err != nil {
		return objstore.Info{}, err
	}
	return l.Driver.Complete(ctx, key, id, parts, opts)
}

func TestPartReplacedByALateAttemptIsAConflict(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timesOut objstore.Op
		want     error
	}{
		"an uploaded part": {objstore.OpUploadPart, objstore.ErrConflict},
		"a copied part":    {objstore.OpCopyPart, objstore.ErrConflict},
		"no second try":    {"", objstore.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := mem(t, memstore.Options{})
			from := put(t, m, "src", numbers(1000))
			var once sync.Once
			store := newStore(t, lateParts{m, func(op objstore.Op) (err error) {
				if op == c.timesOut {
					once.Do(func() { err = &objstore.Error{Op: string(op), Kind: objstore.ErrAmbiguous, Err: io.ErrUnexpectedEOF} })
				}
				return err
			}})
			w := store.NewWriter(t.Context(), "k", objstore.UploadOptions{})
			if err := w.CopyRange(objstore.CopySource{Key: "src", ETag: from.ETag, Length: 500}); err != nil {
				t.Fatal(err)
			}
			if _, err := w.Write(numbers(50)); err != nil {
				t.Fatal(err)
			}
			_, err := w.Commit()
			wantKind(t, err, c.want)
			noUploads(t, m)
		})
	}
}
