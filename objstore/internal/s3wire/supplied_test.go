package s3wire

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/objstore"
)

// hourlyKeys numbers its keys by its calls.
type hourlyKeys struct {
	calls int
	takes time.Duration
	err   error
}

func (h *hourlyKeys) Retrieve(context.Context) (objstore.Credentials, error) {
	h.calls++
	time.Sleep(h.takes)
	return objstore.Credentials{AccessKey: strconv.Itoa(h.calls), SecretKey: "s", Expires: time.Now().Add(time.Hour)}, h.err
}

func TestSuppliedCredentialsAreRefreshed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &hourlyKeys{}
		s := NewSupplied(source)
		want := func(key string, calls int) {
			t.Helper()
			for range 3 {
				got, err := s.Get(t.Context())
				synctest.Wait()
				if err != nil || got.AccessKey != key || source.calls != calls {
					t.Fatalf("got key %q after %d calls, %v; want %q after %d", got.AccessKey, source.calls, err, key, calls)
				}
			}
		}
		want("1", 1)
		time.Sleep(time.Hour - refreshAhead)
		source.takes = time.Second
		want("1", 2)
		time.Sleep(source.takes)
		synctest.Wait()
		source.takes = 0
		want("2", 2)
		for range 2 {
			if err := s.Renew(t.Context(), Signer{AccessKey: "2"}); err != nil {
				t.Fatal(err)
			}
		}
		want("3", 3)

		source.err = errors.New("a secret-bearing failure")
		time.Sleep(time.Hour - refreshAhead)
		want("3", 4)
		time.Sleep(refreshAhead)
		if _, err := s.Get(t.Context()); !errors.Is(err, source.err) || strings.Contains(err.Error(), "secret-bearing") {
			t.Fatalf("after the expiry: %v", err)
		}
		source.err = nil
		want("6", 6)
	})
}
