package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unique"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// record is a head, a trim record, an epoch or a journal record.
type record struct {
	segment.Key
	name   string
	bucket *bucket // nil if it comes from the previous catalog
	body   []byte  // of a journal record that is valid; decoded, it is many times larger
	parts  int     // journal.Record.Parts
}

// unreadableETag represents the ETag of a damaged file in a directory bucket, which has none.
const unreadableETag = "unreadable"

// replaceRecord writes a record if its ETag is still the one that readRecord returned.
func replaceRecord(ctx context.Context, store *objstore.Store, key string, body []byte, etag string) (objstore.Info, error) {
	if etag != unreadableETag {
		return store.PutIfMatch(ctx, key, body, etag)
	}
	if err := witness.DeleteUnreadable(ctx, store, key); err != nil {
		return objstore.Info{}, err
	}
	// After a crash here the record is missing, which a rebuild treats like a corrupt one.
	return store.PutOnce(ctx, key, body, nil)
}

// readRecord returns the ETag even if the record is corrupt, which takes two reads to conclude.
func readRecord[T any](ctx context.Context, store *objstore.Store, key string, decode func([]byte) (T, error)) (v T, etag string, err error) {
	for range 2 {
		body, info, rerr := store.ReadAll(ctx, key, journal.MaxRecordBytes)
		if errors.Is(rerr, objstore.ErrCorrupt) {
			return v, unreadableETag, fmt.Errorf("read %s: %w", key, rerr)
		}
		if rerr != nil {
			return v, "", fmt.Errorf("read %s: %w", key, rerr)
		}
		etag = info.ETag
		if v, err = decode(body); err == nil {
			break
		}
	}
	if errors.Is(err, segment.ErrVersion) {
		err = fmt.Errorf("%s was written by a newer strandline; use that version", key)
	}
	return v, etag, err
}

func (r *run) readPrevious(ctx context.Context) error {
	if r.Previous == nil {
		return nil
	}
	r.progress("Reading the previous catalog", 0, 0)
	s, err := r.Previous.Settings(ctx)
	if err == nil && s.Deployment == r.deployment {
		r.exported, err = journal.Export(ctx, r.Previous, r.previousCurrent)
	}
	if r.mirror.table != nil && errors.Is(err, catalog.ErrUnavailable) { // with mirroring, only it has the last commits of transactions
		return fmt.Errorf("read the previous catalog: %w; %s", err, keepPreviousAdvice)
	}
	// A catalog that an interrupted rebuild left without a checkpoint can pass the witness check. Its empty
	// mirror says nothing about the rows of the catalog before it.
	if leftByRebuild := err != nil && r.buckets[0].stamp.Rebuilding != ""; leftByRebuild && r.mirror.table == nil {
		r.mirror.current = false
	}
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		r.notes = append(r.notes, fmt.Sprintf("The previous catalog was not used: %s.", causeOf(err)))
	}
	return context.Cause(ctx)
}

func (r *run) readRecords(ctx context.Context) error {
	r.progress("Reading records", 0, 0)
	slices.SortStableFunc(r.records, func(a, b *record) int { return cmp.Compare(a.name, b.name) })
	if err := r.readJournal(ctx); err != nil {
		return err
	}
	return each(ctx, r.Concurrency, r.records, func(ctx context.Context, rec *record) error {
		switch {
		case rec.Kind == segment.KeyTopology:
			return r.unlessDamaged(rec, r.readEpoch(ctx, rec))
		case rec.Kind == segment.KeyTrim:
			return r.unlessDamaged(rec, r.readTrims(ctx, rec))
		case rec.Kind == segment.KeyHead && rec.bucket.primary:
			return r.unlessDamaged(rec, r.readHead(ctx, rec))
		}
		return nil
	})
}

// unlessDamaged reports a corrupt record, and returns any other error.
func (r *run) unlessDamaged(rec *record, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		return errVanished
	}
	if !isDamage(err) {
		return err
	}
	r.damaged(rec.name, causeOf(err))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lostTrims = r.lostTrims || rec.Kind == segment.KeyTrim
	if rec.Kind == segment.KeyJournal {
		r.links.Corrupt(rec.Key)
	}
	return nil
}

func (r *run) readEpoch(ctx context.Context, rec *record) error {
	t, _, err := readRecord(ctx, rec.bucket.Store, rec.name, segment.DecodeTopology)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recorded[t.Epoch] = catalog.Topology{Epoch: t.Epoch, Shards: t.Shards, Class: t.Class, Buckets: t.Buckets, Settle: t.Settle}
	return nil
}

func (r *run) readTrims(ctx context.Context, rec *record) error {
	trims, _, err := readRecord(ctx, rec.bucket.Store, rec.name, segment.DecodeTrim)
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.chain(rec.Chain)
	c.trimRecords = max(c.trimRecords, rec.N)
	if err != nil {
		return err
	}
	for _, t := range trims.Streams {
		r.stream(t.Name).trim(t)
	}
	return nil
}

func (r *run) readHead(ctx context.Context, rec *record) error {
	h, etag, err := readRecord(ctx, rec.bucket.Store, rec.name, segment.DecodeHead)
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.chain(rec.Chain)
	c.headETag, c.class = etag, rec.bucket.class
	if err != nil || h.AbsorbedEnd == 0 { // raiseFirstHead created it
		return err
	}
	journaled := c.known
	c.learn(&catalog.ChainRow{
		Chain: c.Chain, Term: h.Term &^ stopTerm, AbsorbedEnd: h.AbsorbedEnd, NextSeq: h.NextSeq, LastUUID: h.LastUUID,
		WatermarkSeq: h.WatermarkSeq, WatermarkSegment: h.WatermarkSegment, Consumers: h.Consumers,
	})
	if journaled.AbsorbedEnd > 1 {
		c.learn(&journaled) // of two rows with the same end, the journal's has more detail
	}
	// The head is written before any slot is deleted, so no slot from here on may be missing.
	c.known.Condemned = h.Condemned
	return nil
}

// learn merges a recorded row into what is known of the chain.
func (c *chain) learn(row *catalog.ChainRow) {
	was := c.known
	if row.AbsorbedEnd >= was.AbsorbedEnd {
		c.known = *row
	}
	c.known.Term = max(was.Term, row.Term)
	c.known.WatermarkSeq, c.known.WatermarkSegment = max(was.WatermarkSeq, row.WatermarkSeq), max(was.WatermarkSegment, row.WatermarkSegment)
}

// journalEntry is the records of one entry, in order.
type journalEntry []*record

func (e journalEntry) checkpoint() bool { return e[len(e)-1].ID == journal.CheckpointPart }

func (e journalEntry) complete() bool {
	return e[len(e)-1].parts == len(e) && !slices.ContainsFunc(e, func(r *record) bool { return r.body == nil })
}

// journalEntries groups the journal's records and those of the previous catalog, oldest first.
func (r *run) journalEntries() (entries []journalEntry) {
	var all []*record
	for _, rec := range r.records {
		if rec.Kind == segment.KeyJournal && rec.bucket == r.buckets[0] && r.exported[rec.name] == nil {
			all = append(all, rec)
		}
	}
	for name := range r.exported {
		if k, err := segment.ParseKey(name); err == nil {
			all = append(all, &record{Key: k, name: name})
		}
	}
	byEntry := func(a, b *record) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(journal.Rank(a.Key), journal.Rank(b.Key)))
	}
	slices.SortFunc(all, func(a, b *record) int { return cmp.Or(byEntry(a, b), cmp.Compare(a.ID, b.ID)) })
	for i, rec := range all {
		if i == 0 || byEntry(all[i-1], rec) != 0 {
			entries = append(entries, nil)
		}
		entries[len(entries)-1] = append(entries[len(entries)-1], rec)
	}
	return entries
}

// readJournal applies the newest complete checkpoint and every entry after it.
func (r *run) readJournal(ctx context.Context) error {
	entries := r.journalEntries()
	from, unread := len(entries), len(entries)
	decoding := make(chan struct{}, 4) // bounds memory
	for from > 0 {
		if from--; from > 0 && !entries[from].checkpoint() {
			continue
		}
		if err := each(ctx, r.Concurrency, slices.Concat(entries[from:unread]...), func(ctx context.Context, rec *record) error {
			return r.unlessDamaged(rec, r.readJournalRecord(ctx, rec, decoding))
		}); err != nil {
			return err
		}
		if unread = from; entries[from].complete() {
			break
		}
	}
	for _, e := range entries[from:] {
		if err := r.applyEntry(e); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) readJournalRecord(ctx context.Context, rec *record, decoding chan struct{}) (err error) {
	validate := func(body []byte) (int, error) {
		decoding <- struct{}{}
		defer func() { <-decoding }()
		decoded, err := journal.Decode(body)
		if err != nil {
			return 0, err
		}
		rec.body = body
		return decoded.Parts, nil
	}
	if rec.bucket == nil {
		rec.parts, err = validate(r.exported[rec.name])
	} else {
		rec.parts, _, err = readRecord(ctx, rec.bucket.Store, rec.name, validate)
	}
	return err
}

func (r *run) applyEntry(e journalEntry) error {
	complete := e.complete()
	r.checkpointed = r.checkpointed || complete && e.checkpoint() && e[0].bucket != nil && e[0].N > 0
	r.links.Add(e[len(e)-1].Key, e[len(e)-1].parts, complete)
	if complete && (e.checkpoint() || journal.IsExport(e[0].Key)) {
		r.startListing()
		// A restored bucket lacks the entries that deleted the records which this one omits. But an
		// erasure is final, so the mask stays.
		maps.DeleteFunc(r.state, func(key string, _ []byte) bool { return !erasure.IsMaskKey(key) })
	}
	var events []journal.Event
	for _, rec := range e {
		if rec.body == nil {
			continue
		}
		decoded, err := journal.Decode(rec.body)
		if err != nil {
			return err
		}
		if !complete {
			decoded.Covers = nil
		}
		r.links.Name(rec.Revision, decoded.After...)
		events = append(events, decoded.Events...)
		r.applyState(decoded)
		r.applyChains(decoded)
		if r.hasCut = r.hasCut || decoded.Cut != nil; rec.bucket == nil {
			r.unsaved = append(r.unsaved, rec.name)
		}
		r.journaled = r.journaled || rec.N > 0
	}
	r.events.AddEntry(events)
	return nil
}

func (r *run) applyState(rec *journal.Record) {
	r.settings = cmp.Or(rec.Settings, r.settings)
	for _, s := range rec.State {
		switch key := string(s.Key); {
		case s.Deleted:
			delete(r.state, key)
		case !erasure.IsOutdated(key, s.Value, r.state[key]):
			r.state[key] = s.Value
		}
	}
	for _, name := range rec.Purges {
		r.stream(name).purging = true
	}
	for _, saved := range rec.Streams {
		s := r.stream(saved.Name)
		s.trim(saved.StreamTrim)
		s.last, s.created = segment.Later(s.last, saved.Last), saved.Created
	}
}

// sharedKey returns an equal string that shares its memory with the listing, or with other spans.
func (r *run) sharedKey(key string) string {
	if o := r.objects[key]; o != nil {
		return o.key
	}
	return unique.Make(key).Value()
}

func (r *run) applyChains(rec *journal.Record) {
	for i := range rec.Chains {
		r.chain(rec.Chains[i].Chain).learn(&rec.Chains[i])
	}
	for _, t := range rec.Terms {
		if c := r.chain(t.Chain); t.Last >= c.terms[t.Term].Last {
			c.terms[t.Term] = t
		}
	}
	for _, s := range rec.Kept {
		r.chain(s.Chain).kept[s.ID] = s
	}
	for _, s := range rec.Slots {
		if !s.Void {
			r.chain(s.Chain).oldSlots[s.ID] = s
		}
	}
	for i := range rec.Spans {
		s := &rec.Spans[i]
		t := r.track(s.Stream, s.Chain)
		t.spans = append(t.spans, span{s.First, s.Last, s.Rows, s.Prev, r.sharedKey(s.Key), s.Accepted})
		t.chain.highestSeq = max(t.chain.highestSeq, s.Last)
	}
	for i := range rec.CutGaps {
		s := &rec.CutGaps[i]
		t := r.track(s.Stream, s.Chain)
		t.cutGaps = append(t.cutGaps, span{first: s.First, prev: s.Prev})
	}
	if rec.Cut != nil { // otherwise the loss of the newest slots could tear a transaction unnoticed
		for _, s := range rec.Cut.Starts {
			c := r.chain(s.Chain)
			c.highestSeq = max(c.highestSeq, max(s.Next, 1)-1)
		}
	}
	for _, covered := range rec.Covers {
		c := r.chain(covered.Chain)
		c.described = append(c.described, interval{covered.First, covered.Next})
		c.listed = append(c.listed, interval{covered.First, covered.Next})
	}
}
