package receipts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// The codes of the reasons for which a receipt stays pending.
const (
	reasonNotDeleted  = "not-deleted"
	reasonPurge       = "purge"
	reasonRewrite     = "rewrite"
	reasonSlots       = "slots"
	reasonKeptSlot    = "kept-slot"
	reasonUpload      = "upload"
	reasonCopy        = "copy"
	reasonUntracked   = "untracked"
	reasonMirrorKeys  = "mirror-keys"
	reasonVersioning  = "versioning"
	reasonUnreachable = "unreachable"
)

// maxReasonsPerCode keeps a receipt small, however many objects or buckets are in its way.
const maxReasonsPerCode = 8

const (
	// planStreams are planned with one query.
	planStreams = 250
	// markerPage is how many markers one query returns.
	markerPage = 1000
)

// evictionTime is how long a running writer may keep its copy of a condemned slot. It checks every 5 seconds.
const evictionTime = 8 * time.Second

// receiptCheck is one receipt during one check.
type receiptCheck struct {
	erasure.Task
	stored  *erasure.Task // as it was read
	work    erasure.Work
	targets map[erasure.Tag]erasure.Target
	memory  *receiptMemory
	reasons []erasure.Reason
	// listedTargets are the changes that replace its prefixes, if it stays pending.
	listedTargets []catalog.StateChange
}

func newReceiptCheck(t *erasure.Task, w erasure.Work, m *receiptMemory) *receiptCheck {
	hash := xxhash.New()
	fmt.Fprint(hash, w, t.Deadline.UnixNano()) // a repeated request can cover more under the same prefixes
	if hash.Sum64() != m.work {
		*m = receiptMemory{work: hash.Sum64()}
	}
	c := &receiptCheck{Task: *t, stored: t, work: w, memory: m, targets: make(map[erasure.Tag]erasure.Target, len(w.Targets))}
	for _, target := range w.Targets {
		c.targets[target.Stream] = target
	}
	return c
}

// wait adds a reason. Its detail must not name a stream, or change while the cause lasts.
func (c *receiptCheck) wait(code, detail string) {
	reason, sameCode := erasure.Reason{Code: code, Detail: detail}, 0
	for _, r := range c.reasons {
		if r == reason {
			return
		}
		if r.Code == code {
			sameCode++
		}
	}
	if sameCode < maxReasonsPerCode {
		c.reasons = append(c.reasons, reason)
	}
}

func (c *receiptCheck) has(code string) bool {
	return slices.ContainsFunc(c.reasons, func(r erasure.Reason) bool { return r.Code == code })
}

func (c *receiptCheck) unchanged() bool {
	was := c.stored
	sameResult := slices.Equal(c.Reasons, was.Reasons) && c.Accepted == was.Accepted
	sameProgress := c.Rewritten.Equal(was.Rewritten) && c.SlotsDeleted.Equal(was.SlotsDeleted) && c.KeysListed == was.KeysListed
	sameTargets := c.Listing == was.Listing && len(c.listedTargets) == 0
	return !was.Checked.IsZero() && sameResult && sameProgress && sameTargets
}

// receiptBatch checks several receipts together, so that they share queries and listings.
type receiptBatch struct {
	*pass
	checks   []*receiptCheck
	progress erasure.Progress
	entries  map[chainStream][]erasure.Entry // of the targets, by ascending serial
	streams  []catalog.Stream                // the targets that the catalog has not forgotten
}

type chainStream struct {
	chain  segment.Chain
	stream erasure.Tag
}

// run finds each receipt's reasons. The steps follow the way of a row, so one that moves meanwhile is not missed.
func (b *receiptBatch) run(ctx context.Context, maySearch bool) error {
	steps := []func(context.Context) error{b.loadTargets, b.checkDeleted, b.checkRewritten, b.checkPurges, b.checkSlots, b.checkKept, b.checkMirrorKeys}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	var searched []*receiptCheck
	for _, c := range b.checks {
		b.waitForWriters(c)
		if maySearch && b.needsSearch(c) {
			searched = append(searched, c)
		} else {
			c.skipSearch()
		}
	}
	if err := b.search(ctx, searched); err != nil {
		return err
	}
	// After the search, so that the result covers every delete that the search relies on.
	buckets := b.host.CheckBuckets(ctx)
	for _, c := range b.checks {
		c.checkBuckets(buckets)
	}
	return context.Cause(ctx)
}

func (b *receiptBatch) loadTargets(ctx context.Context) (err error) {
	if b.progress, _, err = erasure.LoadProgress(ctx, b.Catalog); err != nil {
		return err
	}
	chains, tags := map[segment.Chain][]*receiptCheck{}, map[erasure.Tag]bool{}
	for _, c := range b.checks {
		for tag := range c.targets {
			tags[tag] = true
		}
		for chain := range c.work.Through {
			if c.work.Serial > 0 {
				chains[chain] = append(chains[chain], c)
			}
		}
	}
	b.entries = map[chainStream][]erasure.Entry{}
	for _, chain := range slices.SortedFunc(maps.Keys(chains), segment.CompareChains) {
		entries, err := erasure.Entries(ctx, b.Catalog, chain)
		if err != nil {
			return err
		}
		for _, c := range chains[chain] {
			c.addAllTargets(entries, tags)
		}
		for _, e := range entries {
			if key := (chainStream{chain, e.Stream}); tags[e.Stream] {
				b.entries[key] = append(b.entries[key], e)
			}
		}
	}
	if len(tags) > 0 {
		b.streams, err = erasure.FindTagged(ctx, b.Catalog, func(tag erasure.Tag) bool { return tags[tag] })
	}
	return err
}

// addAllTargets applies Work.All.
func (c *receiptCheck) addAllTargets(entries []erasure.Entry, tags map[erasure.Tag]bool) {
	if !c.work.All {
		return
	}
	for _, e := range entries {
		if _, ok := c.targets[e.Stream]; !ok && e.Serial <= c.work.Serial {
			c.targets[e.Stream], tags[e.Stream] = erasure.Target{Stream: e.Stream}, true
		}
	}
}

// checkDeleted finds the targets whose deleted rows are live, because the delete failed or a rebuild undid it.
func (b *receiptBatch) checkDeleted(ctx context.Context) error {
	var doubtful []catalog.PlanRequest
	for i := range b.streams {
		s := &b.streams[i]
		if len(b.covering(s.Name, s.LiveFrom)) > 0 {
			doubtful = append(doubtful, catalog.PlanRequest{Stream: s.Name, Limit: 1})
		}
	}
	for page := range slices.Chunk(doubtful, planStreams) {
		plans, err := streambatch.PlanStreams(ctx, b.Catalog, page)
		if err != nil {
			return err
		}
		for i := range plans {
			if len(plans[i].Refs) == 0 {
				continue
			}
			first := &plans[i].Refs[0]
			for _, c := range b.covering(page[i].Stream, segment.Later(first.FirstPos(), plans[i].LiveIn(first.Epoch))) {
				c.wait(reasonNotDeleted, "rows that it covers are not deleted; run the same command again")
			}
		}
	}
	for _, c := range b.checks {
		for chain, expired := range c.work.Expired {
			if row := b.chains[chain]; row != nil && row.WatermarkSeq < expired {
				c.wait(reasonNotDeleted, "a rebuild has restored expired rows that it covers, and retention has not deleted them again")
			}
		}
	}
	return nil
}

// covering returns the receipts that take a position of a stream for deleted.
func (b *receiptBatch) covering(stream string, at segment.Pos) (checks []*receiptCheck) {
	tag := erasure.TagOf(stream)
	for _, c := range b.checks {
		if at.Less(c.targets[tag].Before) {
			checks = append(checks, c)
		}
	}
	return checks
}

// checkRewritten dates the moment from which no new plan of a job has a receipt's rows.
func (b *receiptBatch) checkRewritten(ctx context.Context) (err error) {
	if b.now, err = b.trustedNow(ctx); err != nil {
		return err
	}
	for _, c := range b.checks {
		b.checkProgress(c)
		if c.has(reasonRewrite) || c.has(reasonNotDeleted) {
			c.Rewritten = time.Time{}
			continue
		}
		verifiedAgain := c.work.Serial > 0 && c.Rewritten.Before(b.progress.Since) && !b.progress.Since.After(b.now)
		if c.Rewritten.IsZero() || c.Rewritten.After(b.now) || verifiedAgain {
			c.Rewritten = b.now
		}
		if len(c.targets) > 0 && b.now.Before(b.lastUpload(c)) {
			c.wait(reasonUpload, "a compaction that began earlier may upload a copy for one read grace")
		}
	}
	return nil
}

func (b *receiptBatch) checkProgress(c *receiptCheck) {
	if len(c.targets) > 0 && b.progress.Serial < c.work.Serial {
		c.wait(reasonRewrite, "the objects with erased rows are not rewritten yet")
	}
	for _, tag := range b.progress.Retry {
		if _, ok := c.targets[tag]; ok && b.progress.RetryAfter < c.work.Serial {
			c.wait(reasonRewrite, b.progress.Cause)
		}
	}
}

// lastUpload is the latest time at which a job can announce an object with a receipt's rows; see settle's recheck.
func (b *receiptBatch) lastUpload(c *receiptCheck) time.Time { return c.Rewritten.Add(b.readGrace()) }

// checkPurges waits for the purges of the targets, which remove their names after their rows.
func (b *receiptBatch) checkPurges(ctx context.Context) error {
	purges := slices.DeleteFunc(slices.Clone(b.checks), func(c *receiptCheck) bool {
		return c.Kind != erasure.KindPurge && c.Kind != erasure.KindTopic
	})
	if len(purges) == 0 {
		return nil
	}
	named, forgotten, err := b.listPurges(ctx)
	if err != nil {
		return err
	}
	for _, c := range purges {
		m := c.memory
		isOwn := func(tag erasure.Tag) bool { return c.targets[tag].Stream == tag }
		if slices.ContainsFunc(named, isOwn) {
			m.purges = nil
			c.wait(reasonPurge, "the purge of a stream has not finished")
			continue
		}
		// Later markers belong to other requests, which would otherwise delay this one for ever.
		if m.purges == nil {
			m.purges = maps.Clone(forgotten)
		}
		if maps.DeleteFunc(m.purges, func(id string, _ bool) bool { return !forgotten[id] }); len(m.purges) > 0 {
			c.wait(reasonPurge, "the names of purged streams are still in the recovery journal")
		}
	}
	return nil
}

// listPurges returns the streams that have a purge marker, and the IDs of the markers whose stream is forgotten.
func (b *receiptBatch) listPurges(ctx context.Context) (named []erasure.Tag, forgotten map[string]bool, _ error) {
	forgotten = map[string]bool{}
	for after := ""; ; {
		markers, err := b.Catalog.MarkersOf(ctx, catalog.DutyPurge, after, markerPage)
		if err != nil {
			return nil, nil, fmt.Errorf("list the pending purges: %w", err)
		}
		if len(markers) == 0 {
			return named, forgotten, nil
		}
		ids := make([]int64, len(markers))
		for i := range markers {
			after = markers[i].ID
			if ids[i], err = catalog.ParseStreamID(after); err != nil {
				return nil, nil, err
			}
		}
		pages, err := b.Catalog.WalkStreams(ctx, ids, 1)
		if err != nil {
			return nil, nil, err
		}
		for i, id := range ids {
			if page, exists := pages[id]; exists {
				named = append(named, erasure.TagOf(page.Stream.Name))
			} else {
				forgotten[markers[i].ID] = true
			}
		}
	}
}

// checkSlots also makes the slots due, whatever consumers hold them.
func (b *receiptBatch) checkSlots(ctx context.Context) error {
	firstSlot, stored := b.host.FirstSlots(), map[segment.Chain][]segment.Seq{}
	for _, c := range b.checks {
		for _, chain := range slices.SortedFunc(maps.Keys(c.work.Through), segment.CompareChains) {
			row := b.chains[chain]
			if row == nil || c.has(reasonNotDeleted) {
				continue
			}
			first, err := firstSlot(ctx, chain)
			if err != nil {
				return err
			}
			// A rebuild that found no later slot has closed the chain before those rows.
			through := c.work.Through[chain]
			if row.Closed {
				through = min(through, max(row.NextSeq, 1)-1)
			}
			if max(first, 1) <= through {
				stored[chain] = append(stored[chain], through)
				c.wait(reasonSlots, "slots with its rows are not deleted yet, which takes up to three read graces")
			}
		}
	}
	return b.host.ExpireSlots(ctx, stored, true)
}

// waitForWriters gives running writers their evictionTime. A slot is deleted one read grace after it
// was condemned, so only a shorter grace leaves anything to wait for.
func (b *receiptBatch) waitForWriters(c *receiptCheck) {
	remaining, now := evictionTime-b.readGrace(), b.now
	slotsDeleted := !c.has(reasonSlots) && !c.has(reasonNotDeleted)
	if remaining <= 0 || len(c.targets) == 0 || !slotsDeleted {
		c.SlotsDeleted = time.Time{}
		return
	}
	if c.SlotsDeleted.IsZero() || c.SlotsDeleted.After(now) {
		c.SlotsDeleted = now
	}
	if now.Before(c.SlotsDeleted.Add(remaining)) {
		c.wait(reasonSlots, "running writers need a few seconds to delete their copies of its slots")
	}
}

func (b *receiptBatch) checkKept(ctx context.Context) error {
	kept, err := lostrows.ReadKept(ctx, b.Catalog, b.Classes)
	if err != nil {
		return err
	}
	for i := range kept {
		slot := kept[i : i+1]
		for _, s := range b.streams {
			key := slot.Holder(s.Name, s.Last.Next())
			if key == "" {
				continue
			}
			for _, c := range b.checks {
				if b.mayBeKept(c, slot, key, s.Name) {
					c.waitForKept(key)
				}
			}
		}
	}
	return nil
}

func (c *receiptCheck) waitForKept(key string) {
	c.wait(reasonKeptSlot, "its rows may remain in a kept slot; see strandline explain "+key)
}

// mayBeKept reports whether one kept slot may have rows of a stream that a receipt covers.
func (b *receiptBatch) mayBeKept(c *receiptCheck, slot lostrows.Contents, key, stream string) bool {
	target, ok := c.targets[erasure.TagOf(stream)]
	if !ok {
		return false
	}
	parsed, _ := segment.ParseKey(key) // lostrows has formed it from a parsed key
	chain := parsed.Chain
	before := catalog.EffectiveLiveFrom(target.Before, chain, c.work.Expired[chain])
	if target.Replaced {
		before = segment.Later(before, segment.Pos{Epoch: chain.Epoch, Seq: c.work.Through[chain] + 1})
	}
	if slot.Holder(stream, before) != "" {
		return true
	}
	for _, e := range b.entries[chainStream{chain, target.Stream}] {
		for first, last := range e.Seqs.Runs() {
			after, through := segment.Pos{Epoch: chain.Epoch, Seq: first - 1}, segment.Pos{Epoch: chain.Epoch, Seq: last}
			if e.Serial <= c.work.Serial && slot.HoldsBetween(stream, after, through) {
				return true
			}
		}
	}
	return false
}

// checkMirrorKeys waits for the keys that could decrypt a copy of the rows in the database's files
// or backups. The rows were published before the request, so no later key has encrypted one.
func (b *receiptBatch) checkMirrorKeys(ctx context.Context) error {
	stored, listErr := b.host.MirrorKeys(ctx)
	var awaited []string
	for _, c := range b.checks {
		if len(c.targets) == 0 || c.has(reasonNotDeleted) {
			continue
		}
		if listErr != nil {
			c.wait(reasonMirrorKeys, "the mirror's keys could not be listed")
			continue
		}
		if !c.KeysListed {
			c.MirrorKeys, c.KeysListed = stored, true
		}
		c.MirrorKeys = slices.DeleteFunc(slices.Clone(c.MirrorKeys), func(key string) bool { return !slices.Contains(stored, key) })
		awaited = append(awaited, c.MirrorKeys...)
	}
	if len(awaited) == 0 {
		return nil
	}
	held, err := b.host.ExpireMirrorKeys(ctx, slices.Compact(slices.Sorted(slices.Values(awaited))))
	if err != nil {
		return err
	}
	for _, c := range b.checks {
		for _, key := range c.MirrorKeys {
			if slices.Contains(held, key) {
				c.wait(reasonMirrorKeys, "a rebuild kept mirror keys because it could not publish their rows; to delete them, run strandline accept-loss --mirror")
			} else if slices.Contains(awaited, key) {
				c.wait(reasonMirrorKeys, "the keys that encrypted its rows in the mirror are not deleted yet")
			}
		}
	}
	return nil
}

// needsSearch reports whether a listing of the buckets could complete a receipt, or find copies to expedite.
func (b *receiptBatch) needsSearch(c *receiptCheck) bool {
	if c.has(reasonNotDeleted) {
		return false
	}
	listed := c.memory.listed
	hasUntracked := slices.ContainsFunc(c.stored.Reasons, func(r erasure.Reason) bool { return r.Code == reasonUntracked })
	if len(c.reasons) == 0 || listed.IsZero() || hasUntracked || c.Overdue(b.now) {
		return true
	}
	if c.Rewritten.IsZero() {
		return false
	}
	// A late upload that is found now still leaves by the deadline.
	if lastUpload := b.lastUpload(c); listed.Before(lastUpload) && !b.now.Before(lastUpload) {
		return true
	}
	// An object that is current when it is first seen cannot count as an older copy later.
	if slices.ContainsFunc(c.work.Targets, func(t erasure.Target) bool { return t.Replaced }) {
		return listed.Before(c.Rewritten.Add(replacedMargin))
	}
	return listed.Before(c.Rewritten)
}

// skipSearch keeps the findings of the last search, and never leaves a receipt without a reason.
func (c *receiptCheck) skipSearch() {
	for _, r := range c.stored.Reasons {
		if r.Code == reasonCopy || r.Code == reasonUntracked {
			c.wait(r.Code, r.Detail)
		}
	}
	if len(c.reasons) == 0 {
		c.wait(erasure.ReasonNotCheckedYet, "the auditor has not searched the buckets yet")
	}
}

func (c *receiptCheck) waitForBucket(name string) {
	c.wait(reasonUnreachable, "the bucket "+name+" could not be checked; see the auditor's log")
}

func (c *receiptCheck) checkBuckets(buckets []Bucket) {
	c.Buckets, c.Caveats = nil, nil
	accepted := true
	for _, b := range buckets {
		c.Buckets = append(c.Buckets, b.Name)
		switch {
		case b.Versioned:
			c.wait(reasonVersioning, b.Name+": "+b.Detail)
			accepted = accepted && b.Accepted
		case b.Err != nil:
			c.waitForBucket(b.Name)
		case b.Detail != "":
			c.Caveats = append(c.Caveats, b.Name+": "+b.Detail)
		}
	}
	c.Accepted = accepted && onlyVersioning(c.reasons)
}
