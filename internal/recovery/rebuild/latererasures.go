package rebuild

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErasuresKey has the LaterErasures of a snapshot, alongside RestoreKey or in a view. It is stored in the
// bucket, so that every rebuild of that applies them before a row can be read (I17).
const ErasuresKey = RestoreKey + "-erasures"

// maxErasuresBytes exceeds the bounds of the positions, searches and receipts, in JSON.
const maxErasuresBytes = 256 << 20

// Unsearched says what a rebuild does with rows that a later erasure could not search.
type Unsearched string

// The choices.
const (
	ReportUnsearched  Unsearched = ""
	DeleteUnsearched  Unsearched = "delete" // and report them
	IncludeUnsearched Unsearched = "include"
)

// LaterErasures is what the later snapshots of a backup know about erasures.
type LaterErasures struct {
	// Since precedes the snapshot that they are applied to.
	Since      time.Time  `json:"since"`
	Unsearched Unsearched `json:"unsearched,omitempty"`
	// Unreadable names a later snapshot that may have further erasures.
	Unreadable string            `json:"unreadable,omitempty"`
	State      map[string][]byte `json:"state,omitempty"`

	// Trims and Horizon are set if an erasure's search is not recorded. Any row that was deleted by the
	// later snapshot may then have been deleted before that erasure.
	Trims   map[string]segment.Pos `json:"trims,omitempty"`
	Horizon map[string][]byte      `json:"horizon,omitempty"`
}

// Add reads the journal of a later snapshot, and reports whether that was intact. Call it newest first.
func (l *LaterErasures) Add(ctx context.Context, o Options) (intact bool, _ error) {
	o.Concurrency, o.DryRun, o.Scratch = cmp.Or(o.Concurrency, defaultConcurrency), true, true
	r := &run{Options: o, promoted: map[segment.Class]string{}, contents: newContents()}
	for _, step := range []func(context.Context) error{r.readStamps, r.list, r.readJournal, r.checkGaps} {
		if err := step(ctx); err != nil {
			return false, err
		}
	}
	newer := l.State
	l.State = maps.Clone(r.state)
	maps.DeleteFunc(l.State, func(key string, _ []byte) bool { return !erasure.IsMerged(key) })
	if err := erasure.Merge(l.State, newer); err != nil {
		return false, err
	}
	searches, err := erasure.SearchesOf(l.State)
	if err != nil {
		return false, err
	}
	if l.Trims == nil && searches.HasUnknownAfter(l.Since) {
		l.addDeletes(r)
	}
	return len(r.report.Damaged) == 0 && !slices.Contains(r.caveats.Notes, lostRecordNote), nil
}

func (l *LaterErasures) addDeletes(r *run) {
	l.Trims, l.Horizon = map[string]segment.Pos{}, maps.Clone(r.state)
	maps.DeleteFunc(l.Horizon, func(key string, _ []byte) bool { return !strings.HasPrefix(key, statetable.Forgotten) })
	for name, s := range r.streams {
		l.Trims[name] = s.liveFrom
	}
}

// Store replaces the object of an interrupted restore. It writes nothing if there is nothing to apply.
func (l *LaterErasures) Store(ctx context.Context, home *objstore.Store) error {
	if len(l.State) == 0 && l.Unreadable == "" {
		return nil
	}
	body, err := json.Marshal(l)
	if err != nil {
		return err
	}
	earlier, err := home.Head(ctx, ErasuresKey)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("write to %s: %w", home.Name(), err)
	}
	if _, err := home.PutIfMatch(ctx, ErasuresKey, body, earlier.ETag); err != nil {
		return fmt.Errorf("write to %s: %w", home.Name(), err)
	}
	return nil
}

// applyLaterErasures hides their rows, and finds those that they could not search.
func (r *run) applyLaterErasures(ctx context.Context) error {
	// A current catalog has every erasure, and every delete that preceded one.
	fromCurrentCatalog := r.exported != nil && r.previousCurrent
	if !r.hasLaterErasures || fromCurrentCatalog {
		return nil
	}
	body, _, err := r.buckets[0].ReadAll(ctx, ErasuresKey, maxErasuresBytes)
	if err != nil {
		return fmt.Errorf("read %s: %w", ErasuresKey, err)
	}
	var l LaterErasures
	if err := json.Unmarshal(body, &l); err != nil {
		return fmt.Errorf("%s in %s is corrupt (%w); restore again, into an empty prefix", ErasuresKey, r.buckets[0].Name(), err)
	}
	if err := erasure.Merge(r.state, l.State); err != nil {
		return err
	}
	r.report.hasLaterErasures = true
	if l.Unsearched == IncludeUnsearched {
		return nil
	}
	r.report.ErasureDoubt = l.doubt()
	return r.findUnsearched(&l)
}

// HasLaterErasures reports whether the rebuild has applied LaterErasures.
func (r *Report) HasLaterErasures() bool { return r.hasLaterErasures }

// doubt returns why erased rows may be readable, or "".
func (l *LaterErasures) doubt() string {
	var head erasure.Head
	switch {
	case l.Unreadable != "":
		return fmt.Sprintf("the later snapshot %s is unreadable, and may record further erasures", l.Unreadable)
	case json.Unmarshal(l.State[erasure.HeadKey], &head) == nil && head.Dropped.After(l.Since):
		return "the deployment has erased more rows since the snapshot than it remembers"
	}
	return ""
}

func (r *run) findUnsearched(l *LaterErasures) error {
	searches, err := erasure.SearchesOf(l.State)
	if err != nil {
		return err
	}
	horizon := forgotten.Horizon{}
	for key, value := range l.Horizon {
		if err := horizon.Add(key, value); err != nil {
			return err
		}
	}
	for name, s := range r.streams {
		if segment.CheckStream(name) != nil { // no erasure selects a reserved stream
			continue
		}
		var end segment.Pos
		for _, search := range searches.Of(name) {
			if search.At.After(l.Since) {
				end = segment.Later(end, s.endOfRowsBefore(func(c segment.Chain) segment.Seq { return search.DeletedBefore(name, c) }))
			}
		}
		if searches.UnknownUntil(name).After(l.Since) {
			deleted, isKnown := l.Trims[name]
			if !isKnown {
				deleted = horizon.End(name)
			}
			end = segment.Later(end, s.endOfRowsBefore(func(c segment.Chain) segment.Seq { return seqBefore(deleted, c.Epoch) }))
		}
		if end == (segment.Pos{}) {
			continue
		}
		r.report.Unsearched = append(r.report.Unsearched, name)
		if l.Unsearched == DeleteUnsearched {
			s.trim(segment.StreamTrim{LiveFrom: end})
		}
	}
	slices.Sort(r.report.Unsearched)
	if n := len(r.report.Unsearched); n > 0 && l.Unsearched == DeleteUnsearched {
		// Unlike the list, this survives an interrupted rebuild.
		r.caveat(fmt.Sprintf("The restore omitted the rows of %s that were already deleted when a later erasure ran.", printable.Count(n, "stream")))
	}
	return nil
}

// seqBefore returns the seq before which the rows of an epoch precede a position.
func seqBefore(p segment.Pos, epoch segment.Epoch) segment.Seq {
	switch {
	case epoch < p.Epoch:
		return erasure.AllSeqs
	case epoch == p.Epoch:
		return p.Seq
	}
	return 0
}

// endOfRowsBefore returns the position after the live rows that precede a seq of their chain, or zero if there are none.
func (s *stream) endOfRowsBefore(limit func(segment.Chain) segment.Seq) (end segment.Pos) {
	for _, t := range s.tracks {
		before, live := limit(t.chain.Chain), t.live()
		for _, p := range t.pieces {
			if next := min(p.Last+1, before); max(p.First, live) < next {
				end = segment.Later(end, t.pos(next))
			}
		}
	}
	return end
}
