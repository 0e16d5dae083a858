package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// restoredSite is the deployment that one snapshot restores. Its calls are not steps, and have no faults.
type restoredSite struct {
	snapshotView
	objects []snapshot.Object

	catalog *memory.Catalog
	classes objstore.Classes
	result  *backup.Restored
}

// snapshotView is the rows that were read from a snapshot, and the ledger to compare them with.
type snapshotView struct {
	check *checker
	id    string
	verb  string // starts the names of its coverage counters
	start *roundStart
	end   *roundEnd

	outcomes *txn.View
	rows     map[string][]restoredRow // by stream
	has      map[rowID]bool
}

// restoredRow is a row that a read of the restored deployment returned.
type restoredRow struct {
	slotRow
	id rowID
	// entry is nil without topics, and if the original's catalog never registered the row.
	entry   *entry
	visible bool // to a reader of committed records
}

// restoreSnapshots restores and checks every snapshot in the destination.
func (s *Sim) restoreSnapshots() {
	ctx := context.Background()
	vault, err := s.openVault(ctx)
	var entries []backup.Entry
	if err == nil {
		entries, err = vault.Entries(ctx)
	}
	if err != nil || len(entries) == 0 {
		s.check.violated(ruleBackupRuns, "the destination lists no snapshot: %v", err)
	}
	for _, e := range entries {
		if s.check.broken() {
			return
		}
		if e.Began.Before(s.check.backups.prunedBefore) {
			continue // it remains only as the base of later manifests
		}
		if err := s.restoreSnapshot(ctx, vault, e); err != nil {
			s.check.violated(ruleBackupRows, "snapshot %s: %v", e.ID, err)
		}
	}
}

func (s *Sim) restoreSnapshot(ctx context.Context, vault *backup.Destination, e backup.Entry) error {
	m, err := vault.Load(ctx, e)
	if err != nil {
		return err
	}
	if m.Incomplete != "" && s.cfg.backups.omits {
		s.cover.hit("restored no snapshot that was reported as incomplete")
		return nil
	}
	ledger := &s.check.backups
	r := &restoredSite{
		objects: m.Objects, catalog: memory.New(memory.Options{}),
		snapshotView: snapshotView{
			check: s.check, id: e.ID, verb: "restored", start: ledger.starts[m.Began.UnixNano()], end: ledger.ends[e.Key()],
			rows: map[string][]restoredRow{}, has: map[rowID]bool{},
		},
	}
	if r.start == nil {
		return fmt.Errorf("no round began at %s", m.Began)
	}
	if err := r.restore(ctx, vault); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if s.cfg.Log != nil {
		s.cfg.Log.Info("restored", "snapshot", e.ID, "objects", m.Objects, "report", r.result.Report)
	}
	if err := r.compare(ctx); err != nil {
		return err
	}
	if m.Incomplete != "" && r.result.Verified && !r.result.LostRecord() && !s.check.broken() {
		return fmt.Errorf("it restores completely, but its round reported: %s", m.Incomplete)
	}
	return nil
}

func (r *restoredSite) restore(ctx context.Context, vault *backup.Destination) (err error) {
	s := r.check.sim
	p := s.newBareProcess("restore")
	defer p.end()
	var set objstore.Set
	for number := range 1 + p.life%len(s.buckets) { // a target can have fewer buckets than its source
		store, err := objstore.New(&bucket{Driver: memstore.New(memstore.Options{Seed: 1}), number: number}, objstore.Config{Concurrency: 1})
		if err != nil {
			return err
		}
		set = append(set, store)
	}
	r.classes = objstore.Classes{string(segment.ClassStandard): set}
	options := rebuild.Options{
		Classes: r.classes, Now: time.Now, NewID: func() segment.UUID { return p.newUUID("restore") }, Concurrency: 1,
		Create: func(context.Context) (catalog.Catalog, error) { return r.catalog, nil },
	}
	target := backup.RestoreTarget{
		Classes: r.classes, NewID: options.NewID,
		WithCatalog: func(_ context.Context, use func(catalog.Catalog) error) error { return use(r.catalog) },
		Rebuild:     func(ctx context.Context) (*rebuild.Report, error) { return rebuild.Run(ctx, options) },
	}
	r.result, err = vault.Restore(ctx, target, backup.RestoreRequest{
		Work: backup.Work{Concurrency: 1}, Choice: backup.Choice{ID: r.id},
		IncludeUnsearched: true, // the ledger expects every row of the snapshot that no erasure has found
	})
	return err
}

// readAll reads every stream that a client ever wrote to.
func (r *restoredSite) readAll(ctx context.Context) error {
	reader, err := coldload.New(r.catalog, r.classes, coldload.Config{CallerConfirmsEnd: true})
	if err != nil {
		return err
	}
	r.outcomes, err = txn.NewOutcomes(r.catalog).Refresh(ctx)
	if err != nil {
		return err
	}
	for _, record := range r.check.model.records {
		r.rows[record.stream] = nil
	}
	for _, stream := range sortedKeys(r.rows) {
		if err := r.readStream(ctx, reader, stream); err != nil {
			return fmt.Errorf("read %q: %w", stream, err)
		}
	}
	return nil
}

func (r *snapshotView) readStream(ctx context.Context, reader *coldload.Reader, stream string) error {
	var entries map[rowID]*entry
	r.check.update(func() { entries = r.check.entriesByID(stream) })
	for row, err := range reader.Rows(ctx, stream, segment.Pos{}, segment.Pos{}) {
		if errors.Is(err, catalog.ErrNotFound) || errors.Is(err, coldload.ErrDeleted) {
			return nil
		}
		if err != nil {
			return err
		}
		stored := slotRowOf(stream, row.Row)
		id := rowID{stream, got{row.Pos(), stored.sum}}
		visible := stored.number == 0 || r.outcomes.Of(stored.number) == txn.Committed
		r.rows[stream], r.has[id] = append(r.rows[stream], restoredRow{stored, id, entries[id], visible}), true
	}
	return nil
}

func (k *checker) entriesByID(stream string) map[rowID]*entry {
	byID := map[rowID]*entry{}
	for _, e := range k.topics.entries[stream] {
		byID[e.id()] = e
	}
	return byID
}
