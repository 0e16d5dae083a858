package streamops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// A row of a dated stream (see topic.DatedStreams) expires once both its arrival and its timestamp have
// reached the rule's age. A frontier passes each row only once, so these streams are instead checked
// from their first live row in every run.

const (
	// datedPage streams are planned with one query. Most have nothing to expire, so each plan starts small.
	datedPage                    = 250
	firstDatedRefs, maxDatedRefs = 2, 128
	// splitsPerAge bounds how often a stream is trimmed inside a ref, which can cost a download.
	splitsPerAge = 16
)

// datedStreams are the streams that the frontiers skip.
type datedStreams struct {
	names []string // those that a rule expires, in order
	// unreadable has the stream prefixes of topics that may be dated. They keep their rows.
	unreadable map[string]error
}

func (m *Manager) loadDated(ctx context.Context, rules catalog.PrefixRules) (datedStreams, error) {
	streams, unreadable, err := topic.DatedStreams(ctx, m.state)
	slices.Sort(streams)
	streams = slices.DeleteFunc(streams, func(stream string) bool {
		_, age := rules.Match(stream)
		return age == noRule || age == Forever
	})
	return datedStreams{streams, unreadable}, err
}

func (d datedStreams) has(stream string) bool {
	_, found := slices.BinarySearch(d.names, stream)
	return found || d.unreadable[stream[:strings.LastIndexByte(stream, '/')+1]] != nil
}

// digest is zero without streams.
func (d datedStreams) digest() (sum uint64) {
	for prefix := range d.unreadable {
		sum += xxhash.Sum64String(prefix)
	}
	for _, stream := range d.names {
		sum += xxhash.Sum64String(stream)
	}
	return sum
}

type rowID struct {
	stream int64
	at     segment.Pos
}

// datedScan is the part of a run that expires dated streams.
type datedScan struct {
	*expiry
	times map[segment.Chain]*arrivals
	// failure is that of the last stream that could not be checked. It keeps its rows, and the others continue.
	failure error
}

func (e *expiry) scanDated(ctx context.Context) error {
	scan := datedScan{expiry: e, times: map[segment.Chain]*arrivals{}}
	for _, prefix := range slices.Sorted(maps.Keys(e.dated.unreadable)) {
		scan.failure = e.dated.unreadable[prefix]
	}
	for page := range slices.Chunk(e.dated.names, datedPage) {
		var requests []catalog.PlanRequest
		for _, stream := range page {
			requests = append(requests, catalog.PlanRequest{Stream: stream, Limit: firstDatedRefs})
		}
		for len(requests) > 0 {
			var err error
			if requests, err = scan.visitPlans(ctx, requests); err != nil {
				return errors.Join(scan.failure, err)
			}
		}
	}
	return scan.failure
}

// visitPlans returns the next requests of the streams whose whole plan has expired.
func (s *datedScan) visitPlans(ctx context.Context, requests []catalog.PlanRequest) (next []catalog.PlanRequest, _ error) {
	plans, err := streambatch.PlanStreams(ctx, s.cat, requests)
	if err != nil {
		return nil, err
	}
	var spans []expiredSpan
	for i, q := range requests {
		expired, whole := s.expiredIn(ctx, plans[i])
		spans = append(spans, expired...)
		if whole && plans[i].More {
			q.From, q.Limit = expired[len(expired)-1].ref.LastPos().Next(), min(4*q.Limit, maxDatedRefs)
			next = append(next, q)
		}
	}
	if len(spans) == 0 {
		return nil, nil
	}
	return next, s.visit(spans)
}

// expiredIn returns a plan's spans before its first row to keep.
func (s *datedScan) expiredIn(ctx context.Context, plan catalog.Plan) (spans []expiredSpan, whole bool) {
	for ; len(plan.Refs) > 0; plan.Refs = plan.Refs[1:] {
		ref := &plan.Refs[0]
		first := ref.First
		if live := plan.LiveIn(ref.Epoch); live.Epoch == ref.Epoch {
			first = max(first, live.Seq)
		}
		keep, err := s.firstToKeep(ctx, plan, first)
		if err != nil {
			s.failure = fmt.Errorf("find the expired rows of stream %q: %w", plan.Stream.Name, err)
			return spans, false
		}
		if first < keep {
			spans = append(spans, expiredSpan{ref: ref, first: first, last: keep - 1})
		}
		if keep <= ref.Last {
			return spans, false
		}
	}
	return spans, len(spans) > 0
}

// firstToKeep returns where the expired rows of a plan's first ref end, given its first live seq.
func (s *datedScan) firstToKeep(ctx context.Context, plan catalog.Plan, first segment.Seq) (segment.Seq, error) {
	ref := &plan.Refs[0]
	if s.times[ref.Chain] == nil {
		times, err := s.arrivalsOf(ctx, ref.Chain)
		if err != nil {
			return 0, err
		}
		s.times[ref.Chain] = times
	}
	_, age := s.rules.Match(plan.Stream.Name)
	due := s.now.Add(-age)
	young, _ := s.times[ref.Chain].arrivedBy(due)
	young = min(young, ref.Last+1)
	timesExpired := ref.Kind == catalog.RefLost || time.Unix(0, ref.MaxTime).Before(due)
	if timesExpired && young > ref.Last {
		return young, nil
	}

	overdue := due.Add(-age / splitsPerAge)
	if recent, _ := s.times[ref.Chain].arrivedBy(overdue); first >= recent {
		return first, nil
	}
	if timesExpired {
		return young, nil
	}
	from, firstTime := segment.Pos{Epoch: ref.Epoch, Seq: first}, ref.MinTime
	if known := s.keptTimes.get(rowID{ref.StreamID, from}); known != nil {
		firstTime = known[0]
	} else if records.MayBeStandIn(firstTime) {
		firstTime = 0 // only the row shows whether its time counts
	}
	if time.Unix(0, firstTime).After(overdue) {
		return first, nil
	}
	return s.readFirstToKeep(ctx, plan, from, coldload.Bounds{To: segment.Pos{Epoch: ref.Epoch, Seq: young - 1}, Since: due})
}

// readFirstToKeep returns the first row within some bounds, or the seq after them.
func (s *datedScan) readFirstToKeep(ctx context.Context, plan catalog.Plan, from segment.Pos, within coldload.Bounds) (segment.Seq, error) {
	reader, err := coldload.New(refPlan{s.cat, plan}, s.classes, coldload.Config{Erasures: erasure.None(), CallerConfirmsEnd: true}) // it needs only times
	if err != nil {
		return 0, err
	}
	row, err := firstDatedRow(ctx, reader, plan.Stream.Name, from, within)
	if err != nil {
		return 0, err
	}
	if !row.found() {
		return within.To.Seq + 1, nil
	}
	s.keptTimes.put(rowID{plan.Refs[0].StreamID, row.at}, []int64{row.time})
	return row.at.Seq, nil
}
