package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// statePage is how many state records one transaction restores.
const statePage = 500

// load creates the catalog. Until the witness is adopted, running processes treat it as stale.
func (r *run) load(ctx context.Context) error {
	r.progress("Creating the catalog", 0, 0)
	for _, c := range r.ordered {
		c.finish(r.Now(), r.generation)
	}
	if err := r.checkCurrent(ctx); err != nil {
		return err
	}
	// A repeated run will not have the previous catalog.
	if err := each(ctx, r.Concurrency, r.unsaved, r.saveExported); err != nil {
		return err
	}
	if err := each(ctx, r.Concurrency, r.ordered, r.writeHead); err != nil {
		return err
	}
	cat, err := r.Create(ctx)
	if err != nil {
		return err
	}
	r.created = cat
	for _, step := range []func(context.Context, catalog.Catalog) error{r.loadState, r.loadFormatLevel, r.loadMinAck, r.loadEvents, r.loadRows, r.loadSettings, r.migrate, r.copySlots, r.advanceCommits, r.loadTopics, r.openEpoch} {
		if err := step(ctx, cat); err != nil {
			if errors.Is(r.checkCurrent(ctx), ErrSuperseded) {
				return ErrSuperseded
			}
			return fmt.Errorf("fill the new catalog: %w", err)
		}
	}
	return nil
}

func (r *run) loadFormatLevel(ctx context.Context, cat catalog.Catalog) error {
	return formatlevel.Restore(ctx, cat, r.state)
}

func (r *run) migrate(ctx context.Context, cat catalog.Catalog) error {
	return formatlevel.MigrateRebuilt(ctx, cat, r.Classes)
}

func (r *run) loadMinAck(ctx context.Context, cat catalog.Catalog) error {
	return acklevel.RestoreMinimum(ctx, cat, r.state[statetable.RebuildMinAck])
}

// applyAckDefault follows the checkpoint, because a mirror in a catalog without one would make a repeated
// rebuild trust that catalog to know every mirrored row. It precedes finishStamps, after which a
// repeated rebuild no longer reports the caveats of this one.
func (r *run) applyAckDefault(ctx context.Context) error {
	if r.Scratch {
		return nil
	}
	d := acklevel.Deployment{Catalog: journal.New(r.created, r.Classes).Catalog(), Classes: r.Classes, Layout: acklevel.SeparateBucket}
	if r.CanMirror {
		d.Layout = acklevel.Database
	}
	change, err := d.Plan(ctx)
	if err == nil {
		err = d.Apply(ctx, change)
	}
	if err != nil { // the catalog is complete, and a starting writer enables mirroring too
		r.note("Could not set the default acknowledgement: %s. Run strandline upgrade to set it.", causeOf(err))
	}
	return nil
}

func (r *run) saveExported(ctx context.Context, key string) error {
	if _, err := r.buckets[0].PutOnce(ctx, key, r.exported[key], nil); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

func (r *run) writeHead(ctx context.Context, c *chain) error {
	row := &c.row
	err := r.putHead(ctx, c.set.First(), &segment.Head{
		Epoch: c.Epoch, Shard: c.Shard, Term: row.Term, AbsorbedEnd: row.AbsorbedEnd, NextSeq: row.NextSeq, LastUUID: row.LastUUID,
		WatermarkSeq: row.WatermarkSeq, WatermarkSegment: row.WatermarkSegment, Condemned: row.Condemned, Trimmed: row.Trimmed, Consumers: row.Consumers,
	}, c.headETag)
	if lostRace(err) {
		return fmt.Errorf("%w: another process wrote %s; stop all auditors and run strandline rebuild again", objstore.ErrConflict, segment.HeadKey(c.Chain))
	}
	return err
}

func (r *run) loadState(ctx context.Context, cat catalog.Catalog) error {
	for _, c := range r.ordered {
		if delete(r.state, unverifiedKey(c.Chain)); c.unverified {
			r.state[unverifiedKey(c.Chain)] = nil
		}
		if err := errors.Join(r.saveLostSlots(c), r.saveSalvageable(c)); err != nil {
			return err
		}
	}
	if err := errors.Join(r.saveEstimates(), r.saveFindings(), r.saveCaveats(), erasure.Restore(r.state)); err != nil {
		return err
	}
	changes := []catalog.StateChange{{Key: catalog.GenerationKey, Value: strconv.AppendUint(nil, uint64(r.generation), 10)}}
	for _, key := range slices.Sorted(maps.Keys(r.state)) {
		changes = append(changes, catalog.StateChange{Key: key, Value: r.state[key], Expect: catalog.AnyVersion})
	}
	for page := range slices.Chunk(changes, statePage) {
		if _, err := cat.UpdateState(ctx, page...); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) loadEvents(ctx context.Context, cat catalog.Catalog) error {
	for page := range slices.Chunk(r.events.Rows(), statePage) {
		if err := streambatch.AuditAll(ctx, cat, page); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) loadRows(ctx context.Context, cat catalog.Catalog) error {
	for _, t := range r.epochs {
		if _, err := cat.EnsureTopology(ctx, t); err != nil {
			return err
		}
	}
	return cat.Load(ctx, r.pages)
}

func (r *run) loadSettings(ctx context.Context, cat catalog.Catalog) error {
	_, err := cat.Init(ctx, r.deployment)
	if d := r.settings.ReadGrace; err == nil && d != 0 {
		_, err = cat.SeedReadGrace(ctx, d)
	}
	if d := r.settings.OrphanGrace; err == nil && d != 0 {
		_, err = cat.SeedOrphanGrace(ctx, d)
	}
	if err != nil {
		return err
	}
	return cat.Audit(ctx, "rebuild", r.deployment.String(), fmt.Sprintf("generation %d was rebuilt from %s, with %s; requested by %s",
		r.generation, printable.Count(r.report.Objects, "object"), printable.Count(len(r.report.Missing), "missing range"), journal.LocalUser()))
}

// copySlots restores the slots that a bucket of a set lacks, the fences among them.
func (r *run) copySlots(ctx context.Context, cat catalog.Catalog) error {
	var partial []*object
	for _, c := range r.ordered {
		for _, s := range c.history {
			if o := c.slots[s.ID]; o != nil && o.slot != nil && !s.Void && s.ID >= c.row.Condemned && len(o.copies) < len(c.set) {
				partial = append(partial, o)
			}
		}
	}
	return each(ctx, min(r.Concurrency, cutReads), partial, func(ctx context.Context, o *object) error {
		lacking := slices.DeleteFunc(slices.Clone(r.Classes[string(o.class)]), func(s *objstore.Store) bool { return slices.Contains(o.copies, s) })
		return absorb.Copies(ctx, cat, absorb.Bucket{Set: slices.Insert(lacking, 0, o.copies[0]), Class: o.class}, o.key)
	})
}

// openEpoch opens the new epoch after a checkpoint, which makes the journal entries of
// earlier generations obsolete, including any that an old process is still writing.
func (r *run) openEpoch(ctx context.Context, cat catalog.Catalog) error {
	r.progress("Writing a checkpoint", 0, 0)
	if err := witness.Adopt(ctx, cat, r.mark); err != nil {
		return err
	}
	next := r.nextEpoch()
	if next.Epoch == 0 {
		return nil
	}
	if _, err := check.EnsureEpoch(ctx, cat, r.Classes, next); err != nil {
		return err
	}
	if err := journal.New(cat, r.Classes).WriteCheckpoint(ctx); err != nil {
		return err
	}
	if _, err := cat.SetTopologyState(ctx, next.Epoch, catalog.TopologyOpening, catalog.TopologyOpen); err != nil {
		return err
	}
	return witness.New(cat, r.Classes).Advance(ctx)
}
