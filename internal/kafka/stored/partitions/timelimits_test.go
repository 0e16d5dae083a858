package partitions

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

type emptyFrontier struct{ Log }

func (emptyFrontier) Frontier() (segment.Pos, segment.Seq) { return segment.Pos{}, 0 }

// lastOutcome records whether the catalog responded to the latest call.
type lastOutcome struct{ responded bool }

func (o *lastOutcome) note(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
	err := do(ctx)
	o.responded = !errors.Is(err, catalog.ErrUnavailable)
	return err
}

func TestTimeLimitOfOptionalQueries(t *testing.T) {
	for name, step := range map[string]func(context.Context, *Shard) error{
		"prefix": func(ctx context.Context, s *Shard) error {
			return s.opts.Topics.prefix.lookUp(ctx, &s.opts, topic.DefaultPrefix)
		},
		"policy": func(ctx context.Context, s *Shard) error {
			s.opts.Topics.Prefix().Set(topic.DefaultPrefix)
			_, err := s.refreshPolicy(ctx, policyLookup{topic: "t"})
			return err
		},
		"ends": func(ctx context.Context, s *Shard) error {
			s.counters.byStream = map[string]*counter{"topics/t/0": {absorbed: topic.End{Next: 1, Last: segment.Pos{Epoch: 1, Seq: 1}}}}
			s.SaveEnds(ctx, 0)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			limittest.Limit{Usual: time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
				var last lastOutcome
				s := NewShard(emptyFrontier{}, Options{
					Topics: &Topics{prefix: topicPrefix{turn: make(chan struct{}, 1)}}, State: verbs.Around(c.EmptyCatalog(t), last.note),
					Now: time.Now, Logger: slog.New(slog.DiscardHandler), Delays: func() latency.Delays { return c.Delays },
				})
				c.Stall()
				if err := step(t.Context(), s); err != nil {
					t.Errorf("an append would fail: %v", err)
				}
				return last.responded
			})
		})
	}
}

func TestTimeLimitOfAnImportsFirstOffsets(t *testing.T) {
	limittest.Limit{Usual: 30 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		state := c.EmptyCatalog(t)
		start := &topic.Start{Stream: "topics/t/0", End: topic.End{Next: 7, Imported: true}}
		c.Stall()
		err := saveStarts(t.Context(), state, []*topic.Start{start})
		decided := errors.Is(start.Refused, topic.ErrClosed) // the catalog has no such import
		if decided == errors.Is(err, catalog.ErrUnavailable) {
			t.Errorf("the refusal is %v, and the error %v", start.Refused, err)
		}
		return decided
	})
}
