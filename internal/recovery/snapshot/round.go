package snapshot

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// rotatingWitnesses starts the keys of all witness objects but the first.
const rotatingWitnesses = segment.JournalPrefix + "witness."

// round is one attempt at a snapshot. Its lists are sorted, except for records.
type round struct {
	*Source
	taken *Snapshot

	data       []Object // under obj/ and pack/
	earlySlots []Object // listed before the journal
	lateSlots  []Object // listed only after it
	journal    []Object
	epochs     []Object
	records    []Object // all others
	busy       bool     // a second listing differed from the first
}

func (r *round) run(ctx context.Context) error {
	steps := []func(context.Context) error{
		r.readIdentity, r.findMirrored,
		r.listData, r.listSlots,
		r.readHeads, r.listRecords,
		r.listSlotsAgain,
		r.checkUnchanged,
		r.dropDeletedData, r.checkIdentity,
		r.checkSettings,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	r.taken.Objects = union(r.records, r.journal, r.data, r.earlySlots, r.lateSlots, r.epochs)
	return nil
}

// readIdentity comes first, because the witness names a journal entry that must be present.
func (r *round) readIdentity(ctx context.Context) error {
	stamp, err := r.readStamps(ctx)
	if err != nil {
		return err
	}
	mark, err := witness.Read(ctx, r.opts.Classes)
	if err != nil {
		return err
	}
	r.taken.Deployment, r.taken.Generation, r.taken.Witness = stamp.Deployment, stamp.Generation, mark
	if err := r.opts.Keeper.Admit(ctx, r.taken); err != nil {
		return err
	}
	objects, err := r.list(ctx, rotatingWitnesses)
	if err != nil {
		return err
	}
	if mark != (witness.Mark{}) {
		objects = append(objects, Object{Key: witness.Key})
	}
	for bucket := range r.stores {
		objects = append(objects, Object{Bucket: bucket, Key: segment.StampKey()})
	}
	return r.keepAll(ctx, objects)
}

// listData precedes the slots, because a later cleaning could remove a value whose replacement they lack.
func (r *round) listData(ctx context.Context) (err error) {
	r.data, err = r.listAndReport(ctx, r.opts.FoundData, segment.ObjPrefix, segment.PackPrefix)
	return err
}

// listSlots precedes the records, so that they describe every slot that is already deleted.
func (r *round) listSlots(ctx context.Context) (err error) {
	r.earlySlots, err = r.list(ctx, segment.SegPrefix)
	return err
}

// readHeads also keeps the producer tables and checkpoints. Later ones would reject retries of rows that the snapshot lacks.
func (r *round) readHeads(ctx context.Context) error {
	for _, prefix := range []string{segment.RWPrefix, segment.ProducersPrefix} {
		objects, err := r.list(ctx, prefix)
		if err != nil {
			return err
		}
		if err := r.keepAll(ctx, objects); err != nil {
			return err
		}
	}
	return nil
}

// listRecords ends with the journal, which gets a partition's end before a head or trim record expires its last rows.
func (r *round) listRecords(ctx context.Context) error {
	trims, err := r.list(ctx, segment.TrimsPrefix)
	if err != nil {
		return err
	}
	r.records = append(r.records, trims...)
	r.epochs, err = r.list(ctx, segment.TopologyPrefix)
	if err != nil {
		return err
	}
	r.journal, err = r.listJournal(ctx)
	return err
}

// checkUnchanged makes sure that no slot depends on a record that the snapshot lacks.
func (r *round) checkUnchanged(ctx context.Context) error {
	if err := r.alignWithJournal(ctx); err != nil {
		return err
	}
	epochs, err := r.list(ctx, segment.TopologyPrefix)
	if err != nil {
		return err
	}
	if !slices.Equal(epochs, r.epochs) {
		return unstable("the epochs changed")
	}
	return nil
}

// checkIdentity follows the last listing. Otherwise the data of a bucket that was just emptied would be dropped as garbage.
func (r *round) checkIdentity(ctx context.Context) error {
	stamp, err := r.readStamps(ctx)
	if err != nil {
		return err
	}
	if stamp.Deployment != r.taken.Deployment || stamp.Generation != r.taken.Generation {
		return unstable("the catalog was rebuilt")
	}
	return nil
}

// dropDeletedData is needed because an abort or a tombstone can be forgotten once its old copies are deleted.
// The dropped objects were unreferenced when the round began, since it is shorter than the read grace.
func (r *round) dropDeletedData(ctx context.Context) error {
	again, err := r.list(ctx, segment.ObjPrefix, segment.PackPrefix)
	if err != nil {
		return err
	}
	r.busy = r.busy || !slices.Equal(again, r.data)
	r.data = slices.DeleteFunc(r.data, func(o Object) bool { return !contains(again, o) })
	return nil
}

// checkSettings compares the round with the classes and the read grace in the journal.
func (r *round) checkSettings(ctx context.Context) error {
	took := r.opts.Now().Sub(r.taken.Began)
	isNew := func(o Object) bool { return !r.opts.Keeper.Has(o) }
	// Nothing was replaced since an earlier snapshot, so a new process need not read the journal.
	idle := !r.busy && !slices.ContainsFunc(r.journal, isNew) && !slices.ContainsFunc(r.data, isNew)
	if idle && took <= catalog.DefaultReadGrace/2 {
		return nil
	}
	if err := r.readNotes(ctx, r.journal); err != nil {
		return err
	}
	epochs, grace := r.settings()
	for i := range epochs {
		if _, err := r.opts.Classes.Set(string(epochs[i].Class)); err != nil {
			return fmt.Errorf("%w: epoch %d: %w", ErrNoIdentity, epochs[i].Epoch, err)
		}
	}
	if took > grace/2 {
		return fmt.Errorf("%w: listing the source took %s, which is over half its read grace of %s; raise that with strandline grace", ErrUnstable, took, grace)
	}
	return nil
}
