package rebuild

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// replaysAtOnce bounds the mirrored segments that are held in memory.
const replaysAtOnce = 4

// previousMirror is the mirror of the catalog that is being replaced.
type previousMirror struct {
	current bool // it was read, and passes the witness check
	// unverified are the chains whose last mirrored rows a failover may have lost, which the witness does not show.
	unverified []segment.Chain
	table      mirrortable.Store
	status     mirrortable.Status // read after the gates were closed
	keys       *mirror.Keyring
	replays    chan struct{}
}

// mayLackMirroredRows reports whether acknowledged rows may have been only in commits that the
// previous catalog has lost.
func (r *run) mayLackMirroredRows() bool {
	if r.mirror.current && len(r.mirror.unverified) == 0 && !r.fromBackup {
		return false
	}
	// The key of a mirrored row stays in the bucket until the row is published.
	wasMirroring := r.mirror.status.Enabled || len(r.mirrorKeys) > 0
	return wasMirroring && !r.stoppedCleanly()
}

// stoppedCleanly reports whether every writer that mirrored recently has left proof that its rows are
// published. A bucket without keys proves nothing, because it may be a replica.
func (r *run) stoppedCleanly() bool {
	return len(r.mirrorKeys) > 0 && mirror.AllPublished(r.mirrorKeys)
}

// addMirrorLeads adds where omitted mirror keys would be. Nothing in the bucket names them.
func (r *run) addMirrorLeads(leads *objcopy.Leads) {
	for _, key := range r.mirror.status.Keys {
		leads.Keys = append(leads.Keys, mirror.KeyObject(key.ID))
	}
	if r.CanMirror {
		leads.Prefixes = append(leads.Prefixes, mirror.KeyPrefix)
	}
}

// closeMirror stops the old writers from acknowledging rows that this rebuild would not see.
func (r *run) closeMirror(ctx context.Context) error {
	if r.Previous == nil {
		return nil
	}
	m := &r.mirror
	table := r.Previous.Mirror()
	if table.Known() != mirrortable.Enabled { // readPrevious reports an unusable catalog
		m.current = r.previousCurrent
		return context.Cause(ctx)
	}
	settings, err := r.Previous.Settings(ctx)
	if err == nil && settings.Deployment != r.deployment {
		return nil
	}
	if err == nil && !r.DryRun {
		drain := r.DrainPrevious
		if drain == nil {
			drain = table.Drain
		}
		err = drain(ctx)
	}
	if err == nil {
		m.status, err = table.Status(ctx)
	}
	if err == nil {
		m.unverified, err = stranded.UnverifiedChains(ctx, r.Previous)
	}
	switch {
	case errors.Is(err, catalog.ErrCorrupt), errors.Is(err, catalog.ErrNotFound):
		r.notes = append(r.notes, fmt.Sprintf("The mirrored rows in the previous catalog were not used: %s.", causeOf(err)))
		return nil
	case err != nil:
		return fmt.Errorf("read the mirrored rows in the previous catalog: %w; %s", err, keepPreviousAdvice)
	}
	m.current, m.table, m.keys, m.replays = r.previousCurrent, table, mirror.NewKeyring(r.Classes), make(chan struct{}, replaysAtOnce)
	return nil
}

// expectAbsorbed takes a chain's gate as proof that the rows before it were published. A checkpoint
// overrides the other records of a stale catalog, so nothing else may show that the last slots are lost.
func (r *run) expectAbsorbed(c *chain) {
	for _, gate := range r.mirror.status.Gates {
		if gate.Chain != c.Chain {
			continue
		}
		if end := c.end(); !end.Closed && gate.NextSeq > end.NextSeq {
			c.highestSeq = max(c.highestSeq, gate.NextSeq-1)
		}
	}
}

// replayMirror publishes the mirrored rows that continue a chain, as their writer would have.
// After a crash they are ordinary slots. A dry run skips this, because live writers delete pieces.
func (r *run) replayMirror(ctx context.Context, c *chain) error {
	extents := r.mirror.status.ExtentsOf(c.Chain)
	if len(extents) == 0 || r.DryRun {
		return nil
	}
	select {
	case r.mirror.replays <- struct{}{}:
		defer func() { <-r.mirror.replays }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for {
		row, known, err := r.endBeforeMirror(ctx, c)
		if err != nil {
			return err
		}
		if !known || row.Closed || mirrortable.End(row.NextSeq, extents) == row.NextSeq {
			return nil
		}
		id := row.AbsorbedEnd
		file, _, err := r.mirror.keys.SegmentAfter(ctx, r.mirror.table, &row, extents)
		var damage *mirror.DamageError
		switch {
		case errors.As(err, &damage):
			c.mirrorFault = cmp.Or(c.mirrorFault, causeOf(damage.Cause))
		case errors.Is(err, catalog.ErrCorrupt):
			c.mirrorFault = "the previous catalog is corrupt"
		case err != nil:
			return err
		}
		if file != nil {
			if err := r.putMirrored(ctx, c, id, file); err != nil && !errors.Is(err, objstore.ErrExists) {
				return err
			}
		}
		// The slot may also be a writer's. Its upload deletes the pieces, which looks like damage.
		if err := r.catchUp(ctx, c, id); err != nil {
			return err
		}
		switch {
		case c.slots[id] != nil:
		case file != nil:
			return errVanished
		default:
			return nil
		}
	}
}

// endBeforeMirror returns the row that a chain's mirrored rows must continue. If its last slots are
// lost, that is known only if the previous catalog has registered them all. Otherwise the pieces may
// be only a part of those slots.
func (r *run) endBeforeMirror(ctx context.Context, c *chain) (_ catalog.ChainRow, known bool, _ error) {
	end := c.end()
	endUnverified := c.endsCorrupt(end.AbsorbedEnd) && !r.previousCurrent
	endLost := end.NextSeq <= c.highestSeq || endUnverified
	if end.Closed || !endLost {
		return end, true, nil
	}
	registered, err := r.Previous.Chain(ctx, c.Chain)
	if errors.Is(err, catalog.ErrCorrupt) || errors.Is(err, catalog.ErrNotFound) {
		return end, false, nil
	}
	if err != nil {
		return end, false, fmt.Errorf("read the previous catalog: %w", err)
	}
	hasAllRows := registered.NextSeq == c.highestSeq+1
	hasAllSlots := registered.AbsorbedEnd >= end.AbsorbedEnd && registered.AbsorbedEnd > c.packedSlot
	return registered, hasAllRows && hasAllSlots, nil
}

func (r *run) putMirrored(ctx context.Context, c *chain, id segment.ID, file []byte) error {
	bundle, err := segment.PlanBundle(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return err
	}
	r.mu.Lock()
	name, now := r.NewID(), r.Now().UnixNano()
	r.mu.Unlock()
	var body bytes.Buffer
	if _, err := bundle.WriteTo(&body, segment.BundleOptions{Object: name, Created: now, Writer: fenceWriter, Sealed: now, ID: id}); err != nil {
		return err
	}
	_, err = c.set.First().PutOnce(ctx, segment.SlotKey(c.Chain, id), body.Bytes(), bundle.Meta())
	return err
}

// unpublished returns the mirrored seqs that the chain's final history lacks.
func (c *chain) unpublished(extents []mirrortable.Extent) (lacking intervals) {
	_, termsUnknown := c.terms[0]
	for _, e := range extents {
		end := c.row.NextSeq
		if t := c.terms[e.Term]; t.Last != 0 && !termsUnknown { // a later term may have reused the seqs
			end = min(end, t.LastSeq+1)
		}
		if first := max(end, e.Base); first < e.Next {
			lacking = append(lacking, interval{first, e.Next})
		}
	}
	return lacking.merged()
}

// reportMirror says what became of the mirrored rows, and holds the keys if some were not published.
func (r *run) reportMirror(context.Context) error {
	var rows uint64
	for _, c := range r.ordered {
		for _, span := range c.unpublished(r.mirror.status.ExtentsOf(c.Chain)) {
			n := uint64(span.next - span.first)
			if rows += n; !r.DryRun {
				r.report.Verified = false
				r.missing(c, Missing{
					First: span.first, Last: span.next - 1, Rows: n, Mirrored: true,
					Reason: "mirrored, but could not be published (" + cmp.Or(c.mirrorFault, "they do not continue the shard") + "); salvage them from their writer's disk",
				})
			}
		}
	}
	mirrorUnknown := !r.mirror.current && r.CanMirror
	switch m := &r.mirror; {
	case m.status.Enabled && r.DryRun:
		r.note("A rebuild would also publish %s, which this dry run did not verify.", printable.Count(rows, "mirrored row"))
	case r.fromBackup: // a snapshot has no mirrored rows
	case !m.current && r.stoppedCleanly():
		r.note("The writers published all mirrored rows.")
	case m.current && r.mayLackMirroredRows():
		r.note("The previous catalog failed over before some mirrored rows were published. Those may be only on their writers' disks; salvage them.")
	case r.mayLackMirroredRows():
		r.note("The previous catalog is unavailable or stale, and a writer that mirrored rows has no record of a clean stop. Its unpublished rows may be only on its disk; salvage them.")
	case mirrorUnknown && r.caveats.Promoted: // a replica has no keys
		r.note("The previous catalog is unavailable or stale. If mirroring was on, unpublished mirrored rows may be only on their writers' disks; salvage them.")
	}
	return r.holdMirrorKeys(rows > 0 && !r.DryRun)
}

// holdMirrorKeys keeps the keys that earlier rebuilds held and, with add, those that were in use.
func (r *run) holdMirrorKeys(add bool) (err error) {
	var held []mirrortable.KeyID
	if saved, ok := r.state[mirror.HeldState]; ok {
		if err := json.Unmarshal(saved, &held); err != nil {
			return fmt.Errorf("read the state record %s: %w", mirror.HeldState, err)
		}
	}
	for _, key := range r.mirror.status.Keys {
		if add && key.Retired.IsZero() && !slices.Contains(held, key.ID) {
			held = append(held, key.ID)
		}
	}
	held = slices.DeleteFunc(held, func(id mirrortable.KeyID) bool { return !slices.Contains(r.mirrorKeys, mirror.KeyObject(id)) })
	if delete(r.state, mirror.HeldState); len(held) > 0 {
		r.note("The keys of mirrored rows that could not be published are kept, and no purge finishes, until you run strandline accept-loss --mirror.")
		r.state[mirror.HeldState], err = json.Marshal(held)
	}
	return err
}

// mirrorKeyMarkers hands the keys to the auditor, since the new catalog does not list them.
func (r *run) mirrorKeyMarkers() catalog.LoadMarkers {
	markers := catalog.LoadMarkers{Duty: catalog.DutyOrphan}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(r.mirrorKeys))) {
		markers.Markers = append(markers.Markers, catalog.Armed{ID: key, Class: segment.ClassStandard})
	}
	return markers
}
