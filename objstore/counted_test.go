package objstore_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestCountedDriver(t *testing.T) {
	t.Parallel()
	store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	driver, part := store.CountedDriver(), objstore.Range{Offset: 1, Length: 2}
	if _, _, err := driver.Get(t.Context(), "key", part, ""); !errors.Is(err, objstore.ErrNotFound) {
		t.Fatal(err)
	}
	if _, err := driver.Put(t.Context(), "key", strings.NewReader("value"), 5, objstore.PutOptions{}); err != nil {
		t.Fatal(err)
	}
	body, _, err := driver.Get(t.Context(), "key", part, "")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(body); errors.Join(err, body.Close()) != nil || string(got) != "al" {
		t.Fatalf("read %q, %v", got, err)
	}
	a := store.Account()
	puts, gets := a.Ops[objstore.OpPut], a.Ops[objstore.OpGet]
	if got, want := [...]int64{puts.Requests, gets.Requests, gets.Failed["not-found"], a.BytesOut, a.BytesIn}, [...]int64{1, 2, 1, 5, 2}; got != want {
		t.Errorf("PUTs, GETs, failed GETs, bytes out and bytes in: got %v, want %v", got, want)
	}
}
