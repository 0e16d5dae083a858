package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// VerifyOptions configure Verify.
type VerifyOptions struct {
	Work
	// Deep also reads every byte.
	Deep bool
}

// Verification is the result of Verify.
type Verification struct {
	Snapshot Moment `json:"snapshot"`
	Deep     bool   `json:"deep"`
	// Report is that of a dry run of a rebuild. Its Damaged includes the faults of the copies.
	*rebuild.Report
}

// OK reports whether the snapshot is undamaged and known to be complete, apart from the rows
// that the source had already marked as lost.
func (v *Verification) OK() bool { return v.Verified && len(v.Damaged) == 0 }

// Verify checks that every copy exists, and that a rebuild would find every row. Findings are not errors.
func (d *Destination) Verify(ctx context.Context, m *Manifest, o VerifyOptions) (*Verification, error) {
	o.announce("Verifying snapshot " + m.ID)
	checkCopies := d.checkSizes
	if o.Deep {
		checkCopies = d.checkContents
	}
	damaged, err := checkCopies(ctx, m.Objects, o.Work)
	if err != nil {
		return nil, d.ExplainFailure(ctx, m.ID, err)
	}
	view, err := m.OpenView(d.Copies(), snapshot.ViewOptions{NoWrites: true})
	if err != nil {
		return nil, err
	}
	report, err := rebuild.Run(ctx, rebuild.Options{
		Classes: view.Classes, DryRun: true, AcceptMarkedLosses: true, Concurrency: o.Concurrency, Progress: o.Progress,
		Now: func() time.Time { return m.Finished }, NewID: uuid.New,
	})
	if err := d.checkNotPruned(ctx, m.ID); err != nil {
		return nil, err
	}
	if err != nil && len(damaged) > 0 {
		return nil, fmt.Errorf("%w: snapshot %s needs %s, but %s: %w", ErrDamaged, m.ID, damaged[0].Key, damaged[0].Reason, err)
	}
	if err != nil {
		return nil, fmt.Errorf("verify snapshot %s: %w", m.ID, err)
	}
	// The rebuild names the same objects by their original keys.
	known := map[string]bool{}
	for _, c := range damaged {
		key, _ := originalKey(c.Key)
		known[key] = true
	}
	others := slices.DeleteFunc(report.Damaged, func(o rebuild.Damaged) bool { return known[o.Key] })
	report.Damaged = sortDamaged(slices.Concat(damaged, m.lostInSource(), others))
	report.AcceptDamage(m.lacksIntact)
	report.Verified = report.Verified && len(report.Damaged) == 0
	return &Verification{Snapshot: m.Moment(), Deep: o.Deep, Report: report}, nil
}

// lacksIntact reports whether an object was missing or damaged in the source, so that the backup is not at fault.
func (m *Manifest) lacksIntact(key string) bool {
	copied := slices.ContainsFunc(m.Objects, func(o snapshot.Object) bool { return o.Key == key })
	return !copied || slices.ContainsFunc(m.lostInSource(), func(d rebuild.Damaged) bool { return d.Key == key })
}

// lostInSource returns the damaged objects of which the snapshot has no other copy.
func (m *Manifest) lostInSource() (lost []rebuild.Damaged) {
	for _, d := range m.Damaged {
		if !d.Replaced {
			lost = append(lost, rebuild.Damaged{Key: d.Key, Reason: "it was already damaged in the source: " + d.Reason})
		}
	}
	return lost
}

// checkSizes returns the copies that are missing or truncated. A HEAD confirms what the listing suggests.
func (d *Destination) checkSizes(ctx context.Context, objects []snapshot.Object, w Work) ([]rebuild.Damaged, error) {
	unseen := make(map[string]*snapshot.Object, len(objects))
	for i := range objects {
		unseen[DataKey(objects[i])] = &objects[i]
	}
	err := visitObjects(ctx, d.Store, DataPrefix, func(info objstore.Info) error {
		if o := unseen[info.Key]; o != nil && o.Size == info.Size {
			delete(unseen, info.Key)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var suspects []snapshot.Object
	for _, key := range slices.Sorted(maps.Keys(unseen)) {
		suspects = append(suspects, *unseen[key])
	}
	return findDamaged(ctx, suspects, w, func(ctx context.Context, o snapshot.Object) error {
		info, err := d.Store.Head(ctx, DataKey(o))
		if errors.Is(err, objstore.ErrNotFound) {
			return objcopy.ErrGone
		}
		if err == nil && info.Size != o.Size {
			return objcopy.ErrChanged
		}
		return err
	})
}

// checkContents reads every copy as a restore would.
func (d *Destination) checkContents(ctx context.Context, objects []snapshot.Object, w Work) ([]rebuild.Damaged, error) {
	w.Meter.Start(int64(len(objects)), (&snapshot.Snapshot{Objects: objects}).Bytes())
	reader := d.newCopyReader(w)
	return findDamaged(ctx, objects, w, func(ctx context.Context, o snapshot.Object) error {
		defer w.Meter.Advance(1, o.Size)
		return reader.verify(ctx, o)
	})
}

func findDamaged(ctx context.Context, objects []snapshot.Object, w Work, read func(context.Context, snapshot.Object) error) (damaged []rebuild.Damaged, _ error) {
	var mu sync.Mutex
	err := objcopy.Each(ctx, w.Concurrency, slices.Values(objects), func(ctx context.Context, o snapshot.Object) error {
		reason, err := confirmCopyDamage(func() error { return read(ctx, o) })
		if reason != "" {
			mu.Lock()
			defer mu.Unlock()
			damaged = append(damaged, rebuild.Damaged{Key: DataKey(o), Reason: reason})
		}
		return err
	})
	return sortDamaged(damaged), err
}

// confirmCopyDamage returns what is wrong with a copy if two reads agree, because a proxy can garble one response.
func confirmCopyDamage(read func() error) (reason string, _ error) {
	for range 2 {
		switch err := read(); {
		case errors.Is(err, objcopy.ErrGone):
			reason = "it is missing"
		case errors.Is(err, objcopy.ErrChanged):
			reason = "it is truncated or has the wrong size"
		case errors.Is(err, objstore.ErrCorrupt), errors.Is(err, errCorruptSource):
			reason = "it is corrupt"
		default:
			return "", err
		}
	}
	return reason, nil
}

func byDamagedKey(a, b rebuild.Damaged) int { return strings.Compare(a.Key, b.Key) }

func sortDamaged(damaged []rebuild.Damaged) []rebuild.Damaged {
	slices.SortStableFunc(damaged, byDamagedKey)
	return slices.Compact(damaged)
}

// originalKey is the inverse of DataKey. It reports false for a key that this release would not write.
func originalKey(dataKey string) (string, bool) {
	rest, isData := strings.CutPrefix(dataKey, DataPrefix)
	dot := strings.LastIndexByte(rest, '.')
	if !isData || dot < 0 {
		return "", false
	}
	key, hash := rest[:dot], rest[dot+1:]
	_, err := segment.ParseKey(key)
	isHash := strings.Trim(hash, "0123456789abcdef") == "" && len(DataKey(snapshot.Object{Key: key})) == len(dataKey)
	return key, err == nil && isHash
}
