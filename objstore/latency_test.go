package objstore_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

// distantDriver takes two seconds for an upload, one for the headers of a download, and longer for its body.
type distantDriver struct{ objstore.Driver }

func (d distantDriver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	time.Sleep(2 * time.Second)
	return d.Driver.Put(ctx, key, body, size, o)
}

func (d distantDriver) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	time.Sleep(time.Second)
	body, info, err := d.Driver.Get(ctx, key, r, ifMatch)
	return distantBody{body}, info, err
}

type distantBody struct{ io.ReadCloser }

func (b distantBody) Read(p []byte) (int, error) {
	time.Sleep(5 * time.Second)
	return b.ReadCloser.Read(p)
}

func TestLatencyExcludesTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := objstore.New(distantDriver{memstore.New(memstore.Options{})}, objstore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		expect := func(after string, err error, want time.Duration) {
			t.Helper()
			if got := s.Latency(); err != nil || got != want {
				t.Fatalf("after %s, the latency is %v (%v), want %v", after, got, err, want)
			}
		}
		_, err = s.PutOnce(t.Context(), "large", make([]byte, 2<<20), nil)
		expect("a large upload", err, 0)
		_, _, err = s.ReadAll(t.Context(), "large", 2<<20)
		expect("a large download", err, time.Second)
		_, err = s.PutOnce(t.Context(), "small", []byte("x"), nil)
		expect("a small upload", err, 2*time.Second)
	})
}
