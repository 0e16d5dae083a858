package settle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A member fails as a whole, so one damaged source would keep the stream's rows in all other sources
// of the batch. A retry therefore verifies its sources first. It also announces no output that is
// bound to fail, whose intent would keep the shard's purges pending.

// unreadableAttempts is how often a slot's compaction must have failed before the slot is kept
// although its reads give no verdict.
const unreadableAttempts = 4

// sourceError is why one source cannot be read.
type sourceError struct {
	key   string
	class segment.Class
	err   error
}

func (e *sourceError) Error() string { return e.err.Error() }

func (e *sourceError) Unwrap() error { return e.err }

// excludeDamaged moves the refs to sources that fail verification into the job's failures.
func (m *mover) excludeDamaged(ctx context.Context, j *job) {
	for _, mem := range j.members {
		for _, damage := range m.damagedSources(ctx, mem) {
			m.note(ctx, damage.key, damage)
			j.unread = append(j.unread, failure{mem.extract(damage.key), damage})
		}
	}
	j.members = slices.DeleteFunc(j.members, func(mem *member) bool { return len(mem.runs) == 0 })
	if j.kind == segment.ObjStream && len(j.members) > 0 && len(j.unread) > 0 {
		j.key = streamJob(j.members[0]).key // its first row may have changed
	}
}

func (m *mover) damagedSources(ctx context.Context, mem *member) (damaged []*sourceError) {
	reported := map[string]bool{}
	for _, r := range mem.runs {
		for i := range r.chunks {
			c := &r.chunks[i]
			if reported[c.Key] {
				continue
			}
			if err := m.verifyStored(ctx, c); err != nil {
				reported[c.Key] = true
				damaged = append(damaged, &sourceError{c.Key, c.Class, fmt.Errorf("read %s: %w", c.Key, err)})
			}
		}
	}
	return damaged
}

// verifyStored checks a chunk's digest, or only its presence if the store copies it.
func (m *mover) verifyStored(ctx context.Context, c *source) error {
	src, err := m.sources.await(ctx, c.Key)
	if err != nil {
		return err
	}
	if c.copied {
		if src.size < c.Offset+c.Stored {
			return &segment.CorruptionError{File: c.Key, Offset: src.size, Reason: "the object is shorter than its refs"}
		}
		return nil
	}
	stored, err := m.sources.stored(ctx, &c.Ref)
	if err == nil && xxhash.Sum64(stored) != c.Sum {
		return &segment.CorruptionError{File: c.Key, Offset: c.Offset, Reason: "a chunk does not match its checksum"}
	}
	return err
}

// extract removes the refs to one source and returns them as a member. It splits their runs.
func (m *member) extract(key string) *member {
	removed := &member{stream: m.stream, liveFrom: m.liveFrom}
	var left []*run
	for _, r := range m.runs {
		start := 0
		for i := range r.refs {
			if r.refs[i].Key != key {
				continue
			}
			left = append(left, r.slice(start, i))
			removed.runs = append(removed.runs, r.slice(i, i+1))
			start = i + 1
		}
		left = append(left, r.slice(start, len(r.refs)))
	}
	m.runs = slices.DeleteFunc(left, func(r *run) bool { return len(r.refs) == 0 })
	return removed
}

// slice returns the run of the refs in [from, to), with their chunks.
func (r *run) slice(from, to int) *run {
	if from == 0 && to == len(r.refs) {
		return r
	}
	part := &run{refs: r.refs[from:to:to]}
	for _, c := range r.chunks {
		if from <= c.of && c.of < to {
			c.of -= from
			part.chunks = append(part.chunks, c)
		}
	}
	return part
}

// keepDamaged lets the chain's cursors pass the slots that failed verification. It adds the result to
// their failures, so a slot that could not be kept is reported and tried again.
func (s *Settler) keepDamaged(ctx context.Context, slots []catalog.StandingSlot, outs []*outcome) {
	damaged := map[string][]*sourceError{}
	for _, o := range outs {
		for _, f := range o.failed {
			if damage, ok := errors.AsType[*sourceError](f.err); ok {
				damaged[damage.key] = append(damaged[damage.key], damage)
			}
		}
	}
	if len(damaged) == 0 {
		return
	}
	for i := range slots {
		key := segment.Key{Kind: segment.KeySlot, Chain: slots[i].Chain, ID: slots[i].ID}
		failures := damaged[key.String()]
		if len(failures) == 0 {
			continue
		}
		first := failures[0]
		persistent := slots[i].Marker.Attempts >= unreadableAttempts || errors.Is(first, objstore.ErrDenied)
		if !objread.IsLost(first) {
			if !persistent {
				continue
			}
			if !s.bucketsRespond(ctx, first.class) {
				return // an outage affects all slots alike
			}
		}
		result := cmp.Or(lostrows.Keep(ctx, s.Catalog, key, first.class), lostrows.ErrKept)
		for _, f := range failures {
			f.err = fmt.Errorf("%w (%w)", f.err, result)
		}
	}
}

func (s *Settler) bucketsRespond(ctx context.Context, class segment.Class) bool {
	set, err := s.Classes.Set(string(class))
	if err == nil {
		_, err = set.First().Head(ctx, segment.StampKey())
	}
	return err == nil
}
