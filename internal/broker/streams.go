package broker

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// StreamQuery selects streams.
type StreamQuery struct {
	Prefix, After string
	Limit         int // 0 is no limit
	// Live omits the streams that have no rows left, published or not.
	Live bool
	// Details adds sizes and the retention rule, and Cursors also the first cursors. Neither reads the bucket.
	Details, Cursors bool
	// Published omits the streams whose rows only an owner has, instead of asking for them.
	Published bool
	// Partial returns the shards that could not be listed completely, instead of an error.
	Partial bool
}

// Stream is a listed stream.
type Stream struct {
	catalog.Stream
	// Unpublished is the last acknowledged row if that is after Last, and otherwise zero.
	Unpublished segment.Pos
	Details     *streamops.Details // nil unless requested
	Cursors     []streamops.CursorStatus
}

// listedCursors is how many of a stream's cursors a listing has.
const listedCursors = 100

// Streams calls each for the selected streams, by name, including those with only unpublished rows.
// If an owner that cannot be asked may have more of those, it fails with ErrUnpublished. Another writer's
// request gets only such streams, and the shards that this process should list but cannot.
func (s *Session) Streams(ctx context.Context, q StreamQuery, each func(*Stream) error) (skipped []segment.Shard, _ error) {
	r, err := s.rightsWithin(access.View, q.Prefix)
	if err != nil {
		return nil, err
	}
	pending, err := s.unpublished(ctx, &q)
	if err == nil && s.caller.Forwarding != ForwardDone {
		err = s.addMirrored(ctx, &q, &pending)
	}
	if err != nil {
		return nil, err
	}
	if len(pending.Skipped) > 0 && !q.Partial && s.caller.Forwarding != ForwardDone {
		return nil, chainread.OwnersNeeded(pending.Skipped)
	}
	return pending.Skipped, s.listStreams(ctx, q, r.Limits, pending.Last, each)
}

// listStreams needs pending to be read before the call, so that an upload in between hides no stream.
func (s *Session) listStreams(ctx context.Context, q StreamQuery, limits access.Limits, pending map[string]segment.Pos, each func(*Stream) error) (err error) {
	maps.DeleteFunc(pending, func(name string, _ segment.Pos) bool { return !limits.Streams.Has(name) })
	l := &listing{pending: pending, names: slices.Sorted(maps.Keys(pending)), left: cmp.Or(q.Limit, math.MaxInt), each: each, describe: s.describer(q, limits.Cursors)}
	if s.caller.Forwarding == ForwardDone {
		return l.finish(ctx)
	}
	visit := func(st *catalog.Stream) (bool, error) {
		err := l.addPendingBefore(ctx, st.Name)
		if err == nil {
			err = l.add(ctx, *st)
		}
		return l.left > 0, err
	}
	if q.Live {
		err = l.lookUpPending(ctx, s.catalog)
	}
	for _, prefix := range limits.Streams.Within(q.Prefix) {
		switch {
		case l.left == 0 || err != nil:
		case q.Live:
			err = streamops.EachLiveStream(ctx, s.catalog, prefix, q.After, visit)
		default:
			err = streamops.EachStream(ctx, s.catalog, prefix, q.After, visit)
		}
	}
	if err != nil {
		return err
	}
	return l.finish(ctx)
}

// listing merges the catalog's streams with those that have unpublished rows.
type listing struct {
	pending  map[string]segment.Pos
	names    []string                  // of pending, in order; those that were listed are removed
	stored   map[string]catalog.Stream // of pending, those that the catalog has but may not list
	left     int
	each     func(*Stream) error
	page     []catalog.Stream // added, but not yet passed to each
	describe func(context.Context, []catalog.Stream, []Stream) error
}

// lookUpPending prepares a listing of live streams. If a stream's rows were published since pending
// was read, the catalog alone decides whether it is live.
func (l *listing) lookUpPending(ctx context.Context, cat catalog.Catalog) error {
	l.stored = map[string]catalog.Stream{}
	for names := range slices.Chunk(l.names, catalog.MaxPage) {
		found, err := cat.FindStreams(ctx, names)
		if err != nil {
			return err
		}
		for _, st := range found {
			l.stored[st.Name] = st
		}
	}
	l.names = slices.DeleteFunc(l.names, func(name string) bool { return !l.stored[name].Last.Less(l.pending[name]) })
	return nil
}

// addPendingBefore adds the streams that the catalog did not list before a name, or all if that is empty.
func (l *listing) addPendingBefore(ctx context.Context, name string) error {
	for l.left > 0 && len(l.names) > 0 && (name == "" || l.names[0] < name) {
		st, ok := l.stored[l.names[0]]
		if !ok {
			st = catalog.Stream{Name: l.names[0], Created: time.Now()}
		}
		if err := l.add(ctx, st); err != nil {
			return err
		}
	}
	return nil
}

func (l *listing) add(ctx context.Context, st catalog.Stream) error {
	if l.left == 0 {
		return nil
	}
	l.left--
	if len(l.names) > 0 && l.names[0] == st.Name {
		l.names = l.names[1:]
	}
	if l.page = append(l.page, st); len(l.page) < streamops.DescribePage {
		return nil
	}
	return l.flush(ctx)
}

// finish adds the streams that follow the catalog's last, and passes on the last page.
func (l *listing) finish(ctx context.Context) error {
	if err := l.addPendingBefore(ctx, ""); err != nil {
		return err
	}
	return l.flush(ctx)
}

func (l *listing) flush(ctx context.Context) error {
	if len(l.page) == 0 {
		return nil
	}
	out := make([]Stream, len(l.page))
	if err := l.describe(ctx, l.page, out); err != nil {
		return err
	}
	for i, st := range l.page {
		out[i].Stream = st
		if last := l.pending[st.Name]; st.Last.Less(last) {
			out[i].Unpublished, out[i].Deleted = last, false
		}
		if err := l.each(&out[i]); err != nil {
			return err
		}
	}
	l.page = l.page[:0]
	return nil
}

// describer returns a function that sets what a query asks for, for each stream of a page.
func (b *Broker) describer(q StreamQuery, cursors access.Prefixes) func(context.Context, []catalog.Stream, []Stream) error {
	if !q.Details && !q.Cursors || b.streams == nil {
		return func(context.Context, []catalog.Stream, []Stream) error { return nil }
	}
	describer := b.streams.NewDescriber()
	var lags *streamops.Measurement
	return func(ctx context.Context, page []catalog.Stream, out []Stream) error {
		details, err := describer.Describe(ctx, page)
		if err != nil {
			return err
		}
		for i := range out {
			details[i].ErasedRows = describer.CountErased(ctx, page[i].Name)
			out[i].Details = &details[i]
		}
		if !q.Cursors {
			return nil
		}
		if lags == nil {
			if lags, err = b.NewMeasurement(ctx, streamops.ReadNever); err != nil {
				return err
			}
		}
		for i := range out {
			query := streamops.CursorQuery{Stream: page[i].Name, NameFilter: cursors.Has, Limit: listedCursors, Measurement: lags}
			if out[i].Cursors, _, err = b.streams.Cursors(ctx, query); err != nil {
				return err
			}
		}
		return nil
	}
}

// Rules returns the retention rules by prefix that can apply to the caller's streams.
func (s *Session) Rules(ctx context.Context) (catalog.PrefixRules, error) {
	r, err := s.Rights(access.View)
	if err != nil {
		return nil, err
	}
	rules, err := s.streams.Rules(ctx)
	maps.DeleteFunc(rules, func(prefix string, _ time.Duration) bool { return len(r.Streams.Within(prefix)) == 0 })
	return rules, err
}

// PreviewRule reports what a change of a retention rule would expire.
func (s *Session) PreviewRule(ctx context.Context, change streamops.RuleChange) (streamops.Expiring, error) {
	if err := s.AuthorizeStream(access.Admin, change.Prefix); err != nil {
		return streamops.Expiring{}, err
	}
	// Without the owners' responses, the preview only counts too much.
	pending := sync.OnceValue(func() Unpublished {
		q := StreamQuery{Prefix: change.Prefix}
		pending, err := s.unpublished(ctx, &q)
		if err == nil {
			_ = s.addMirrored(ctx, &q, &pending)
		}
		return pending
	})
	return s.streams.PreviewRuleWith(ctx, change, func(stream string) bool { return pending().Last[stream] != segment.Pos{} })
}

// RuleLengthening reports whether a change of a retention rule would keep rows for longer.
func (s *Session) RuleLengthening(ctx context.Context, change streamops.RuleChange) (streamops.Lengthening, error) {
	if err := s.AuthorizeStream(access.Admin, change.Prefix); err != nil {
		return streamops.Lengthening{}, err
	}
	return s.streams.Lengthening(ctx, change)
}

// ChangeRule sets or removes a retention rule. The caller needs all streams with its prefix.
func (s *Session) ChangeRule(ctx context.Context, change streamops.RuleChange) error {
	if err := cmp.Or(s.AuthorizeStream(access.Admin, change.Prefix), s.CheckChange()); err != nil {
		return err
	}
	if err := s.checkRuleMissesNoTopic(ctx, change); err != nil {
		return err
	}
	e := event{eventRule, change.Prefix, "set to " + streamops.FormatAge(change.Age)}
	if change.Idle {
		e.detail += " idle"
	}
	if change.Remove {
		e.detail = "deleted"
	}
	longer, err := s.streams.Lengthening(ctx, change)
	if err != nil {
		return err
	}
	if longer.From != "" {
		e.detail += " (retention lengthened from " + longer.From + ")"
	}
	return s.RecordChange(ctx, e.outcome(nil), func(ctx context.Context) error { return s.streams.ChangeRule(ctx, change) })
}
