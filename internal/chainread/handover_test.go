package chainread_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/localtier"
)

// inStreamAndShard runs a test with one published and one local row.
func inStreamAndShard(t *testing.T, test func(t *testing.T, d *deployment, read func(context.Context, *broker.Session) rows)) {
	for _, kind := range []string{"stream", "shard"} {
		t.Run(kind, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				d := deploy(x, localtier.AckLocal)
				d.publish("a")
				d.append("b")
				test(t, d, kinds[kind].read)
			})
		})
	}
}

// stoppingOwner stops the writer after a read has begun, and before its first row.
func (d *deployment) stoppingOwner(read func(context.Context, *broker.Session) rows) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		begun := read(ctx, s)
		d.writer.Stop()
		return begun
	}
}

func TestReadFailsIfItsOwnerStopsWithoutPublishing(t *testing.T) {
	inStreamAndShard(t, func(t *testing.T, d *deployment, read func(context.Context, *broker.Session) rows) {
		d.PutsFail.Store(true)
		if got, err := collect(t, d.owner, d.stoppingOwner(read)); err == nil {
			t.Errorf("the read ended after %q", got)
		}
	})
}

func TestReadEndsAtAnOpenTransactionAfterAHandover(t *testing.T) {
	inStreamAndShard(t, func(t *testing.T, d *deployment, read func(context.Context, *broker.Session) rows) {
		d.transact("x", nil)
		if got, err := collect(t, d.owner, d.stoppingOwner(read)); got != "a b" || err != nil {
			t.Errorf("got %q and %v", got, err)
		}
	})
}

// secondWriter reaches only the deployment's second writer.
type secondWriter struct{ d *deployment }

func (w secondWriter) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != "writer-2.invalid" {
		return refused{}.RoundTrip(r)
	}
	return httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: w.d.owner})}.RoundTrip(r)
}

func TestSlowReadFollowsItsShardToTheNextOwner(t *testing.T) {
	inStreamAndShard(t, func(t *testing.T, d *deployment, read func(context.Context, *broker.Session) rows) {
		reader, got := d.command(&httpapi.Remote{Transport: secondWriter{d}}), ""
		for row, err := range read(t.Context(), reader.As(broker.Caller{})) {
			d.Must(err)
			got += string(row.Payload)
			if got == "a" {
				time.Sleep(2 * broker.HoldTime)
				d.writer.Stop()
				d.startWriter()
				d.append("c")
			}
		}
		if got != "abc" {
			t.Errorf("got %q", got)
		}
	})
}
