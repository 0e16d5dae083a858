package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ruleForget: a stream leaves the catalog only when no slot or tracked object holds one of its
// rows, and a read that resumes before its last row fails from then on.
const ruleForget Rule = "forget"

// WithForgetting returns the run with streams that finish, are forgotten and are used again.
func (c Config) WithForgetting() Config {
	c.forgets, c.finishes, c.ReadGrace, c.Steps = true, 6, 8*time.Second, 2*c.Steps
	return c
}

// finishStream stops the appends to a stream for a while. It deletes the stream twice, because
// rows that were not published at first bring it back.
func (s *Sim) finishStream() {
	stream, purge := streamNames[s.rng.IntN(len(streamNames))], s.rng.IntN(3) > 0
	until := time.Now().Add(s.between(time.Minute, 2*time.Minute))
	s.mu.Lock()
	if s.idleUntil == nil {
		s.idleUntil = map[string]time.Time{}
	}
	s.idleUntil[stream] = until
	s.mu.Unlock()
	s.removeStream(stream, purge)
	s.in(s.between(3*time.Second, 10*time.Second), func() { s.removeStream(stream, purge) })
}

func (s *Sim) isIdle(stream string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.idleUntil[stream])
}

func (k *checker) noteStreams(v memory.View) {
	clear(k.ends)
	for s := range v.Streams() {
		k.ends[s.Name] = s.Last.Next()
	}
}

// forgot checks the streams that a step removed.
func (k *checker) forgot(v memory.View, c *call) {
	defer k.noteStreams(v)
	for s := range v.Streams() {
		if _, existed := k.ends[s.Name]; !existed && len(k.lives[s.Name]) > 0 {
			k.sim.cover.hitLocked(k.sim, "forgotten stream used again")
		}
	}
	for _, name := range sortedKeys(k.ends) {
		if v.Stream(name) != nil {
			continue
		}
		if c.what != "cat ForgetStreams" {
			k.violated(ruleForget, "%s removed stream %q", c.what, name)
		}
		t := k.model.stream(name)
		for i, at := range t.at {
			row := v.Chain(t.chain[i])
			if at.Seq >= row.NextSeq {
				// A mirrored row that is not published yet starts a new stream, unless the horizon hides it.
				if at.Less(k.ends[name]) {
					k.violated(ruleForget, "stream %q was forgotten up to %s, past its unpublished row at %s", name, k.ends[name], at)
				}
			} else if !at.Less(segment.Later(k.live[name], k.forgottenEnd(name))) && at.Seq > row.WatermarkSeq {
				k.violated(ruleForget, "stream %q was forgotten with a live row at %s", name, at)
			}
		}
		for _, key := range sortedKeys(k.objects) {
			if rows := k.objects[key].streams[name]; rows != nil && rows.find(k.ends[name]) > 0 && k.sim.stands(key) {
				k.outlivesStream(v, key, name)
			}
		}
		if k.live[name].Less(k.ends[name]) { // it has expired, and salvage now treats it as deleted
			k.cuts[name] = append(k.cuts[name], cut{attempted: len(k.model.records)})
		}
		k.lives[name] = append(k.lives[name], k.ends[name])
		delete(k.live, name)
		k.sim.cover.hitLocked(k.sim, "stream forgotten")
	}
}

// leftover is an upload with rows of a forgotten stream.
type leftover struct {
	key     string
	content *content
	era     int
}

// outlivesStream checks an object that has rows of a stream when that is forgotten. No catalog can
// keep a delayed upload from arriving, but it must never use that object, and must delete it.
func (k *checker) outlivesStream(v memory.View, key, stream string) {
	if k.isTracked(v, key) {
		k.violated(ruleForget, "stream %q was forgotten while %s holds its rows", stream, key)
		return
	}
	k.leftovers = append(k.leftovers, leftover{key, k.objects[key], k.era()})
}

// arrivesAfterPurge reports whether this step is a delayed upload of deleted rows, to a burned key
// whose record a purge has erased with the stream's name. The object becomes a leftover.
func (k *checker) arrivesAfterPurge(key string) bool {
	era, burned := k.burnedIn[key]
	if !k.sim.delayed || !burned || era != k.era() || k.sim.isBurned(key) {
		return false
	}
	parsed, err := segment.ParseKey(key)
	if err != nil || parsed.Kind != segment.KeyStream {
		return false
	}
	first := segment.Pos{Epoch: parsed.Chain.Epoch, Seq: parsed.First}
	return first.Less(segment.Later(k.live[parsed.Stream], k.forgottenEnd(parsed.Stream)))
}

// isLeftover reports whether a stored object is such an upload.
func (k *checker) isLeftover(key string) bool {
	return slices.ContainsFunc(k.leftovers, func(l leftover) bool {
		return l.key == key && l.content == k.objects[key] && !k.excusedSince(l.era)
	})
}

// isTracked is false for an upload that arrived after the catalog had given it up.
func (k *checker) isTracked(v memory.View, key string) bool {
	if slot, err := segment.ParseKey(key); err == nil && slot.Kind == segment.KeySlot {
		row := v.Chain(slot.Chain)
		kept := v.Marker(catalog.DutyTrimCheck, key) != nil
		awaitsTrim := row != nil && row.Trimmed <= slot.ID && slot.ID < row.AbsorbedEnd
		return kept || awaitsTrim
	}
	return k.named[key] || v.Marker(catalog.DutyReapCheck, key) != nil
}

// liveFrom is a stream's live_from, had it never been forgotten. A stale catalog may still have
// its rows.
func (k *checker) liveFrom(v memory.View, name string) segment.Pos {
	s := v.Stream(name)
	var from segment.Pos
	for _, end := range k.lives[name] {
		if s == nil || !s.Last.Less(end) || !k.excusedAsStale() {
			from = segment.Later(from, end)
		}
	}
	if s == nil {
		return from
	}
	return segment.Later(from, s.LiveFrom)
}

// forgottenEnd is the position after the last row of a stream that was forgotten, or zero.
func (k *checker) forgottenEnd(name string) (end segment.Pos) {
	for _, at := range k.lives[name] {
		end = segment.Later(end, at)
	}
	return end
}

// forgetPlants forget a stream too early, or leave nothing in its place.
func forgetPlants() []Plant {
	above := func(name string, rule Rule, actions func(*script), wrap func(catalog.Catalog) catalog.Catalog) Plant {
		return Plant{Name: "forget: " + name, Rules: []Rule{rule}, tune: forgetting(actions), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return wrap(c) }
		}}
	}
	noHorizon := func(c catalog.Catalog) catalog.Catalog { return dropsState{c, forgotten.UnerasedKey} }
	return []Plant{
		above("while a slot holds its rows", ruleForget, forgetAndRecreate, func(c catalog.Catalog) catalog.Catalog { return forgetsEarly{c} }),
		{Name: "forget: too early, in random runs", Rules: []Rule{ruleForget}, tune: func(cfg *Config) { *cfg = cfg.WithForgetting() }, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return forgetsEarly{c} }
		}},
		above("no horizon for reads", ruleForget, forgetAndRecreate, noHorizon),
		above("no record for salvage", ruleSalvage, forgetAfterFailover, func(c catalog.Catalog) catalog.Catalog { return hidesState{c, ".DeletionOf"} }),
		above("no horizon for salvage", ruleSalvage, forgetAfterDismissal, func(c catalog.Catalog) catalog.Catalog { return hidesState{c, ".deletedSince"} }),
		above("only the horizon for salvage", "I1", lateRows{before: replace, after: finishPurges}.play, func(c catalog.Catalog) catalog.Catalog {
			return hidesState{c, ".OutstandingDisks"}
		}),
	}
}

// forgetting tunes a run to follow a script with a short GCMaxAge.
func forgetting(actions func(*script)) func(*Config) {
	return func(cfg *Config) {
		scripted(actions)(cfg)
		cfg.forgets = true
	}
}

// forgetsEarly tells the auditor that all slots are deleted.
type forgetsEarly struct{ catalog.Catalog }

func (c forgetsEarly) Slots(ctx context.Context, chain segment.Chain, from segment.ID, limit int) ([]catalog.SlotRow, error) {
	if calledFrom(".firstStored") {
		return nil, nil
	}
	return c.Catalog.Slots(ctx, chain, from, limit)
}

// hidesState shows one function an empty state table.
type hidesState struct {
	catalog.Catalog
	from string
}

func (c hidesState) key(key string) string {
	if calledFrom(c.from) {
		return statetable.Forgotten + "none"
	}
	return key
}

func (c hidesState) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	return c.Catalog.GetState(ctx, c.key(key))
}

func (c hidesState) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	if calledFrom(c.from) {
		keys = nil
	}
	return c.Catalog.GetStates(ctx, keys)
}

func (c hidesState) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	return c.Catalog.ListState(ctx, c.key(prefix), after, limit)
}

// removeAndForget deletes the stream, and runs auditors until it is forgotten.
func (s *script) removeAndForget(purge bool) {
	s.remove()
	p := s.spawn("op1")
	if stream, err := p.catalog.Stream(p.ctx, scriptStream); purge && err == nil {
		s.must(p.catalog.Arm(p.ctx, catalog.DutyPurge, catalog.StreamID(stream.ID), "", 0))
	}
	var err error
	for n := 0; n < 4 && err == nil; n++ {
		s.must(s.audit(s.spawn("a1")))
		_, err = p.catalog.Stream(p.ctx, scriptStream)
	}
	s.expect(errors.Is(err, catalog.ErrNotFound), ruleScript, "the stream was not forgotten: %v", err)
}

// expectGap resumes a read at the last row that was forgotten.
func (s *script) expectGap() {
	p := s.spawn("r1")
	reader, err := p.newReader(3)
	if s.must(err); s.check.broken() {
		return
	}
	from := s.check.forgottenEnd(scriptStream)
	from.Seq--
	for _, err = range reader.Rows(p.ctx, scriptStream, from, segment.Pos{}) {
		break
	}
	s.expect(errors.Is(err, coldload.ErrDeleted) || errors.Is(err, coldload.ErrTrimmed), ruleForget, "a read from the forgotten row %s gave %v", from, err)
}

// forgetAndRecreate uses one name several times. The seed chooses the writers, which return with
// their old disks, and what happens to the catalog after each time that the stream is forgotten.
func forgetAndRecreate(s *script) {
	for round := 0; round < 3 && !s.check.broken(); round++ {
		owner := s.publish(s.spawn([]string{"w1", "w2", "w3"}[s.rng.IntN(3)]))
		if round > 0 {
			s.expectGap()
		}
		s.expectOwnRows(owner)
		s.crash(owner)
		s.backUp()
		s.removeAndForget(s.rng.IntN(2) == 0)
		switch fault := s.rng.IntN(3); {
		case s.check.broken():
			return
		case fault == 0:
			s.restore(true)
			s.recovery.requested, s.recovery.started = true, true
			if s.must(s.spawn("op2").rebuild(nil)); !s.check.broken() {
				s.adoptRebuilt()
			}
		case fault == 1:
			s.dropAndRebuild()
		}
		s.expectGap()
	}
	s.publish(s.spawn("w1"))
}

// expectOwnRows checks that no row of the stream's earlier lives on a writer's disk passes for live.
func (s *script) expectOwnRows(owner *process) {
	if s.check.broken() {
		return
	}
	w, trims := owner.writer.Load(), catalog.Trims{}
	for row, err := range w.Read(owner.ctx, scriptStream, 0, 1<<62) {
		if _, gone := errors.AsType[*localtier.NotLocalError](err); gone {
			return
		}
		at := segment.Pos{Epoch: w.Status()[0].Chain.Epoch, Seq: row.Seq}
		s.must(errors.Join(err, forgotten.LoadTrims(owner.ctx, trims, owner.catalog, at, []string{scriptStream})))
		live := at.Seq >= trims[scriptStream]
		s.expect(live != at.Less(s.check.forgottenEnd(scriptStream)), ruleForget, "%s takes row %s for live: %t", owner.name, at, live)
	}
}

// forgetAfterFailover purges a stream while some of its rows are on a disk that has not returned.
func forgetAfterFailover(s *script) {
	s.crash(s.strandRows())
	s.removeAndForget(true)
	if s.rng.IntN(2) == 0 && !s.check.broken() {
		s.dropAndRebuild()
	}
	s.publish(s.spawn("w2"))
}

// forgetAfterDismissal purges it once the operator has declared that disk lost.
func forgetAfterDismissal(s *script) {
	s.crash(s.strandRows())
	p := s.spawn("op1")
	failovers, err := stranded.List(p.ctx, p.catalog)
	s.must(err)
	for _, f := range failovers {
		s.must(stranded.Resolve(p.ctx, p.catalog, f.Chain(), f.Writer))
	}
	s.removeAndForget(true)
}
