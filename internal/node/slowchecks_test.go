package node

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
)

func TestTimeLimitOfAReplicasLaterChecks(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 64}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		a := newAway(t.Context(), &slowGets{memstore.New(memstore.Options{}), c.Delays.Bucket}, objstore.ErrUnavailable, nil)
		defer func() { noError(t, a.Close()) }()
		a.hold = func(ctx context.Context, d objstore.Driver) (objstore.Capabilities, error) {
			store, err := a.storeForChecks(c.EmptyCatalog(t), d)
			noError(t, err)
			_, _, _, err = check.Stamp(ctx, store)
			noError(t, err)
			return store.Capabilities(), wakeup.Sleep(ctx, c.Takes-c.Delays.Bucket)
		}
		a.look(make(chan struct{}))
		return a.unmet() == nil
	})
}

func TestTimeLimitOfAPrimarysIdentityCheck(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		cat := c.EmptyCatalog(t)
		n := &Node{Catalog: cat, Direct: cat, Classes: c.Classes(t)}
		c.Stall()
		_, concluded := errors.AsType[*check.UnstampedError](new(Config).checkPrimary(t.Context(), n))
		return concluded
	})
}

// slowHeads has every key but two.
type slowHeads struct{ objstore.Driver }

func (slowHeads) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := wakeup.Sleep(ctx, 5*time.Second); err != nil {
		return objstore.Info{}, err
	}
	return objstore.Info{}, map[string]error{"missing": objstore.ErrNotFound, "denied": objstore.ErrDenied}[key]
}

func TestSlotsOfManyChainsAreLookedUpInTime(t *testing.T) {
	for _, c := range []struct {
		first, last, want string
		err               error
	}{
		{first: "a", last: "b"},
		{first: "denied", last: "missing", want: "missing"},
		{first: "denied", last: "b", err: objstore.ErrDenied},
	} {
		synctest.Test(t, func(t *testing.T) {
			keys := []string{c.first}
			for i := range 500 {
				keys = append(keys, strconv.Itoa(i))
			}
			store, err := objstore.New(slowHeads{memstore.New(memstore.Options{})}, objstore.Config{})
			noError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			if got, err := anyMissing(ctx, store, append(keys, c.last)); got != c.want || !errors.Is(err, c.err) {
				t.Errorf("%+v: got %q, %v", c, got, err)
			}
		})
	}
}
