package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	progressKey = statetable.Journal + "progress"

	// A checkpoint is due after checkpointAge if anything was written, and earlier once the
	// later records exceed maxRecords, or both minBytes and the size of the last checkpoint.
	checkpointAge = 24 * time.Hour
	maxRecords    = 2000
	minBytes      = 4 << 20

	// commitSlack is how long a state record's timestamp may precede its commit.
	commitSlack = time.Minute
)

// progress is what Maintain remembers in the catalog, for all auditors.
type progress struct {
	Checkpointed time.Time  `json:"checkpointed"`
	Slots        segment.ID `json:"slots"`  // registered by then, over all chains
	Listed       uint64     `json:"listed"` // the last entry when the journal was last listed
	Synced       time.Time  `json:"synced"`
	Digest       uint64     `json:"digest"`  // of the state at Synced
	Version      int64      `json:"version"` // the highest of a state record at Synced
}

// mayLack reports whether a record may have changed since the journal last got all changes. Its version
// shows that if the catalog's clock went back, and its time if it was committed out of order.
func (p *progress) mayLack(r *catalog.StateRecord) bool {
	return r.Version > p.Version || !r.Updated.Before(p.Synced.Add(-commitSlack))
}

// Maintain records what changes without an entry of its own (cursors, arrival times,
// watermarks, changes by older releases), and writes a checkpoint when one is due. It makes
// no bucket request if nothing has changed.
func (j *Journal) Maintain(ctx context.Context) error {
	if err := j.ensureOrder(ctx); err != nil {
		return err
	}
	was, readAt, err := j.readProgress(ctx)
	if err != nil || j.store == nil {
		return err
	}
	if err := j.saveMissedEvents(ctx); err != nil {
		return err
	}
	now, err := j.catchUp(ctx, was, readAt)
	if errors.Is(err, txn.ErrUnreadable) {
		return errors.Join(err, j.catchUpWithoutCut(ctx, was, readAt))
	}
	if err != nil || now == was {
		return err
	}
	return j.saveProgress(ctx, now)
}

// RequestCheckpoint makes the next Maintain write a checkpoint.
func RequestCheckpoint(ctx context.Context, cat catalog.Catalog) error {
	_, err := cat.UpdateState(ctx, catalog.StateChange{Key: progressKey, Delete: true, Expect: catalog.AnyVersion})
	return err
}

// SaveChanges writes one entry with what has changed since Maintain last did so. It never writes a
// checkpoint or deletes anything, so a process can call it while it stops.
func (j *Journal) SaveChanges(ctx context.Context) error {
	p, _, err := j.readProgress(ctx)
	if err != nil {
		return err
	}
	return j.writeChanges(ctx, p)
}

func (j *Journal) writeChanges(ctx context.Context, p progress) error {
	return j.write(ctx, false, func(e *entry) error { return e.addChanges(ctx, &p) })
}

func (j *Journal) readProgress(ctx context.Context) (p progress, now time.Time, _ error) {
	page, err := j.cat.ListState(ctx, progressKey, "", 1)
	if len(page.Records) == 1 && json.Unmarshal(page.Records[0].Value, &p) != nil {
		p = progress{} // start again with a checkpoint
	}
	return p, page.Now, err
}

// writeFirst writes a new deployment's first entry as a checkpoint, so that Maintain owes none.
func (j *Journal) writeFirst(ctx context.Context, fill func(*entry) error) error {
	now, err := j.cat.Now(ctx)
	if err != nil {
		return err
	}
	sum, err := j.summarize(ctx)
	if err != nil {
		return err
	}
	err = j.write(ctx, true, func(e *entry) error {
		if err := fill(e); err != nil {
			return err
		}
		return e.addEverything(ctx)
	})
	if err != nil {
		return err
	}
	return j.saveProgress(ctx, progress{Checkpointed: now, Slots: sum.slots, Synced: now, Digest: sum.digest, Version: sum.version})
}

func (j *Journal) saveProgress(ctx context.Context, p progress) error {
	value, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, err = j.cat.UpdateState(ctx, catalog.StateChange{Key: progressKey, Value: value, Expect: catalog.AnyVersion})
	return err
}

func (j *Journal) catchUp(ctx context.Context, p progress, now time.Time) (progress, error) {
	sum, err := j.summarize(ctx)
	if err != nil {
		return p, err
	}
	last, err := lastNumber(ctx, j.cat)
	if err != nil {
		return p, err
	}
	if last == 0 {
		// The first release wrote no witness, so only the chains reveal that its catalog is stale.
		// A journal started from that catalog would look complete to a rebuild.
		if err := witness.NewMonitor(j.cat, j.classes).Scan(ctx, now); witness.IsStale(err) {
			return p, err
		}
	}
	if err := j.maintainCut(ctx, sum.slots); err != nil {
		return p, err
	}
	outdated := sum.slots != p.Slots && now.Sub(p.Checkpointed) >= checkpointAge
	due := p.Checkpointed.IsZero() || outdated
	if !due && last != p.Listed {
		if due, err = j.tooLong(ctx); err != nil {
			return p, err
		}
	}
	p.Listed = last
	switch {
	case due:
		p.Checkpointed, p.Slots, err = now, sum.slots, j.Checkpoint(ctx)
		if err == nil {
			_ = j.resumeAbandoned(ctx) // the checkpoint has their changes, and the next one tries again
		}
	case sum.digest != p.Digest:
		err = j.writeChanges(ctx, p)
	default:
		return p, nil
	}
	p.Synced, p.Digest, p.Version = now, sum.digest, sum.version
	return p, err
}

// catchUpWithoutCut records the other changes while an unreadable record of transactions prevents cuts and checkpoints.
func (j *Journal) catchUpWithoutCut(ctx context.Context, p progress, now time.Time) error {
	sum, err := j.summarize(ctx)
	if err != nil || sum.digest == p.Digest {
		return err
	}
	if err := j.writeChanges(ctx, p); err != nil {
		return err
	}
	p.Synced, p.Digest, p.Version = now, sum.digest, sum.version
	return j.saveProgress(ctx, p)
}

// catalogSummary shows whether the catalog has changed.
type catalogSummary struct {
	digest  uint64     // of what addChanges records
	version int64      // the highest of those state records
	slots   segment.ID // how many are registered
}

func (j *Journal) summarize(ctx context.Context) (sum catalogSummary, _ error) {
	settings, err := readSettings(ctx, j.cat)
	if err != nil {
		return sum, err
	}
	rows, err := j.cat.Chains(ctx)
	if err != nil {
		return sum, err
	}
	sum.digest = xxhash.Sum64String(fmt.Sprint(*settings))
	for _, r := range rows {
		if !r.Closed {
			r.Consumers = nil // they are in its slots
		}
		sum.digest += xxhash.Sum64String(fmt.Sprint(r.Chain, r.WatermarkSeq, r.Consumers))
		sum.slots += r.AbsorbedEnd
	}
	err = eachDurable(ctx, j.cat, func(r *catalog.StateRecord) error {
		sum.digest += xxhash.Sum64String(fmt.Sprintln(r.Key, r.Version))
		sum.version = max(sum.version, r.Version)
		return nil
	})
	return sum, err
}

func (e *entry) addChanges(ctx context.Context, since *progress) error {
	rows, err := e.cat.Chains(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		if err := e.addChain(&rows[i]); err != nil {
			return err
		}
	}
	if e.record.Settings, err = readSettings(ctx, e.cat); err != nil {
		return err
	}
	return eachDurable(ctx, e.cat, func(r *catalog.StateRecord) error {
		if !since.mayLack(r) {
			return nil
		}
		return e.addState(State{Key: []byte(r.Key), Value: r.Value})
	})
}

// list returns the journal's records, and the last key of the newest checkpoint, if any.
func (j *Journal) list(ctx context.Context) (records []objstore.Info, checkpoint segment.Key, err error) {
	for info, err := range j.store.List(ctx, segment.JournalPrefix, "") {
		if err != nil {
			return nil, checkpoint, err
		}
		if k, err := segment.ParseKey(info.Key); err == nil && k.Kind == segment.KeyJournal {
			records = append(records, info)
			if k.ID == CheckpointPart && info.Key > checkpoint.String() {
				checkpoint = k
			}
		}
	}
	return records, checkpoint, nil
}

func (j *Journal) tooLong(ctx context.Context) (bool, error) {
	records, checkpoint, err := j.list(ctx)
	end := checkpoint.String()
	var baseBytes, laterBytes, later int64
	for i := range records {
		if records[i].Key <= end {
			baseBytes += records[i].Size
		} else {
			later, laterBytes = later+1, laterBytes+records[i].Size
		}
	}
	return end == "" || later > maxRecords || laterBytes > max(baseBytes, minBytes), err
}
