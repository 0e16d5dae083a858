package broker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// unconfirmedWriter is a writer whose catalog hangs. It accepts appends if it has a term.
type unconfirmedWriter struct {
	Writer
	term segment.Term
}

func (w unconfirmedWriter) Term(segment.Shard) segment.Term { return w.term }

func (unconfirmedWriter) Topics() topic.Log { return nil }

func (unconfirmedWriter) LocalShard(ctx context.Context, _ segment.Shard) (first, next segment.Seq, _ error) {
	<-ctx.Done()
	return 0, 0, catalog.ErrUnavailable
}

func (unconfirmedWriter) AppendWith(ctx context.Context, _ string, _ []segment.Row, _ localtier.AppendOptions) (localtier.Result, error) {
	<-ctx.Done()
	return localtier.Result{}, &localtier.NotOwnerError{}
}

func TestAnOwnerTakesDeliveredAppendsWithoutTheCatalog(t *testing.T) {
	for name, forwarding := range map[string]Forwarding{"from a client": ForwardAllowed, "from a writer": ForwardDone} {
		withRemoteOwner(t, name, "http://b", func(t *testing.T, o *remoteOwner) {
			o.broker.Serve(unconfirmedWriter{term: 1}, catalog.Topology{Epoch: 1, Shards: 1})
			o.outage.Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := o.broker.As(Caller{Forwarding: forwarding}).Deliver(ctx, Delivery{
				Chain: func(s *Session) segment.Chain { return s.ChainOf("s") }, Appends: true,
				Local: func(*Session) error { return ctx.Err() },
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRedirectsNameTheLastOwnerDuringACatalogOutage(t *testing.T) {
	one := Append{Stream: "s", Rows: []segment.Row{{}}}
	for name, send := range map[string]func(context.Context, *Session) error{
		"one stream": func(ctx context.Context, s *Session) error {
			_, err := s.Append(ctx, one)
			return err
		},
		"many streams": func(ctx context.Context, s *Session) error {
			results, err := s.AppendMany(ctx, []Append{one})
			if err != nil {
				return err
			}
			return results[0].Err
		},
	} {
		withRemoteOwner(t, name, "http://b", func(t *testing.T, o *remoteOwner) {
			o.broker.Serve(unconfirmedWriter{}, catalog.Topology{Epoch: 1, Shards: 1})
			wantRedirect := func(ctx context.Context, owner string) {
				t.Helper()
				err := send(ctx, o.broker.As(Caller{Forwarding: ForwardDeclined}))
				if refusal, ok := errors.AsType[*localtier.NotOwnerError](err); !ok || refusal.Owner != owner || ctx.Err() != nil {
					t.Fatalf("got %v, want a prompt redirect to %s", err, owner)
				}
			}
			if _, err := o.forward(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			o.outage.Store(true)
			together, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for range 10 {
				wantRedirect(together, "http://b")
			}
			o.outage.Store(false)
			o.replaced.Store(true)
			time.Sleep(HoldTime)
			_ = send(t.Context(), o.broker.As(Caller{Forwarding: ForwardDeclined})) // it only starts a lookup
			synctest.Wait()
			wantRedirect(t.Context(), "http://c")
		})
	}
}
