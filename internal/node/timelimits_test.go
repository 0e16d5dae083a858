package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type slowGets struct {
	objstore.Driver
	delay time.Duration
}

func (d *slowGets) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if err := wakeup.Sleep(ctx, d.delay); err != nil {
		return nil, objstore.Info{}, err
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func classesOn(t *testing.T, d objstore.Driver) objstore.Classes {
	store, err := objstore.New(d, objstore.Config{})
	noError(t, err)
	return objstore.Classes{string(segment.ClassStandard): {store}}
}

// outdatedNode has a copy of the bucket with three witness objects. It lacks the two latest marks.
func outdatedNode(t *testing.T, c *limittest.Case) (*Node, *slowGets) {
	ctx, cat := t.Context(), c.EmptyCatalog(t)
	original, copied := memstore.New(memstore.Options{}), memstore.New(memstore.Options{})
	w := witness.New(cat, classesOn(t, original))
	w.Rotate()
	for range 3 {
		noError(t, w.Advance(ctx))
	}
	page, err := original.List(ctx, "", "", "", 100)
	noError(t, err)
	for _, o := range page.Objects {
		body, _, err := original.Get(ctx, o.Key, objstore.Range{}, "")
		noError(t, err)
		data, err := io.ReadAll(body)
		noError(t, errors.Join(err, body.Close()))
		_, err = copied.Put(ctx, o.Key, bytes.NewReader(data), int64(len(data)), objstore.PutOptions{})
		noError(t, err)
	}
	for range 2 {
		noError(t, w.Advance(ctx))
	}
	bucket := &slowGets{copied, c.Delays.Bucket}
	n := &Node{Catalog: cat, Direct: cat, Classes: classesOn(t, bucket)}
	_, _, _, err = check.Stamp(ctx, n.Stores()[0]) // as every start does first
	noError(t, err)
	return n, bucket
}

func TestASlowOutdatedBucketIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := outdatedNode(t, &limittest.Case{Delays: latency.Delays{Bucket: 5 * time.Second}})
		if err := n.RefuseOutdated(t.Context()); !errors.Is(err, check.ErrNotMine) {
			t.Errorf("got %v, want ErrNotMine", err)
		}
	})
}

func TestTimeLimitOfTheCheckForAnOutdatedBucket(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 32}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		n, bucket := outdatedNode(t, c)
		var log strings.Builder
		n.Logger = slog.New(slog.NewTextHandler(&log, nil))
		bucket.delay = 0
		c.Stall()
		err := n.RefuseOutdated(t.Context())
		if errors.Is(err, check.ErrNotMine) {
			return true
		}
		noError(t, err)
		if !strings.Contains(log.String(), "level=WARN") {
			t.Error("the check was skipped without a warning")
		}
		return false
	})
}

func TestTimeLimitOfTheJournalAtShutdown(t *testing.T) {
	for usual, use := range map[time.Duration]func(*testing.T, *Node){
		time.Second:     func(_ *testing.T, n *Node) { n.maintainingJournal(nil, false) },
		5 * time.Second: func(t *testing.T, n *Node) { noError(t, n.NewCuts().Flush(t.Context(), 0)) },
	} {
		limittest.Limit{Usual: usual}.Check(t, func(t *testing.T, c *limittest.Case) bool {
			var log strings.Builder
			n := &Node{Catalog: c.EmptyCatalog(t), Classes: c.Classes(t), Logger: slog.New(slog.NewTextHandler(&log, nil))}
			use(t, n)
			c.Stall()
			noError(t, n.Close())
			return !strings.Contains(log.String(), "error=")
		})
	}
}

// The driver needs a socket, so this takes real time and leaves room for a busy machine.
func TestTimeLimitOfOneOfSeveralBucketsAtTheStart(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for ten seconds")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	var cases sync.WaitGroup
	for takes, wantAway := range map[time.Duration]bool{5 * time.Second: false, 18 * time.Second: true} {
		cases.Go(func() {
			responds := time.Now().Add(takes)
			bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if wakeup.Sleep(r.Context(), time.Until(responds)) == nil {
					_, _ = io.WriteString(w, "<ListBucketResult><Name>replica</Name><KeyCount>0</KeyCount><IsTruncated>false</IsTruncated></ListBucketResult>")
				}
			}))
			defer bucket.Close()
			var n Node
			d, err := new(Config).openOrAway(t.Context(), &n, "standard", "s3://replica?region=us-east-1&path-style=true&endpoint="+bucket.URL, "")
			if err == nil {
				err = errors.Join(d.Close(), n.Close())
			}
			if _, gotAway := d.(*away); err != nil || gotAway != wantAway {
				t.Errorf("a bucket that takes %v is checked later: %t, %v", takes, gotAway, err)
			}
		})
	}
	cases.Wait()
}
