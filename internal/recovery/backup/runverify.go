package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxOmissions bounds how often a round starts again because it found objects that the listings omit.
const maxOmissions = 8

// errOmitted starts a round again.
var errOmitted = fmt.Errorf("%w; %s", objcopy.ErrOmitted, objcopy.OmittedAdvice)

// fruitlessSearch is a loss whose leads found nothing. A real loss would otherwise cost requests in every round.
type fruitlessSearch struct {
	loss string
	at   time.Time
}

// verifySnapshot compares a manifest with evidence other than the source's listings, and records the verdict
// in it. It returns errOmitted if the next snapshot will have objects that this one lacks.
func (r *Runner) verifySnapshot(ctx context.Context, m *Manifest) error {
	leads, published := objcopy.Leads{}, r.newest.CompleteAsOf
	if unchanged := !published.IsZero() && slices.Equal(m.Objects, r.newest.Objects); unchanged {
		m.expected = r.newest.expected
	} else {
		report, err := r.rebuildCopies(ctx, m)
		transient := errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrShort)
		if transient || ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		if err != nil {
			m.Incomplete = "it could not be checked: " + err.Error()
			return nil //nolint:nilerr // the snapshot is saved anyway, because it may have the only copy of rows
		}
		m.Incomplete, m.expected, leads = report.Doubt(), report.Expected(), report.Leads()
		leads.Keys = append(leads.Keys, r.source.TrimLeads(&m.Snapshot)...)
		if report.PublishedUntil().After(published) {
			published = report.PublishedUntil()
		}
	}
	if err := r.findOmitted(ctx, m, leads); err != nil {
		return err
	}
	if m.Incomplete == "" {
		m.CompleteAsOf = m.CompleteUntil(published)
	}
	return nil
}

// rebuildCopies is the dry run of Verify. It reads each copy's footer or record once per process.
func (r *Runner) rebuildCopies(ctx context.Context, m *Manifest) (*rebuild.Report, error) {
	r.parts.keepOnly(m.Objects)
	contents := &cachedCopies{Contents: r.to.Copies(), parts: &r.parts}
	view, err := m.OpenView(contents, snapshot.ViewOptions{NoWrites: true, Store: r.opts.Store})
	if err != nil {
		return nil, err
	}
	return rebuild.Run(ctx, rebuild.Options{
		Classes: view.Classes, DryRun: true, Scratch: true, OnlyRows: true, AcceptMarkedLosses: true, Concurrency: r.opts.Concurrency,
		FetchTail: contents.footerReader(&m.Snapshot, view), Now: func() time.Time { return m.Began }, NewID: uuid.New,
	})
}

// findOmitted looks for what the check missed, and for each object that only the previous snapshot has.
func (r *Runner) findOmitted(ctx context.Context, m *Manifest, leads objcopy.Leads) error {
	repeated := m.Incomplete == r.fruitless.loss && m.Began.Sub(r.fruitless.at) < recheckCorruptAfter
	if repeated {
		leads = objcopy.Leads{}
	}
	leads.Keys = append(leads.Keys, m.expected...)
	for _, o := range r.newest.Objects {
		if _, kept := m.Find(o.Bucket, o.Key); !kept {
			leads.Keys = append(leads.Keys, o.Key)
		}
	}
	// The snapshot's own witness may be older, if the store omits those that rotate.
	if entry := m.Witness.Entry(); entry != (witness.Entry{}) && entry != r.newest.Witness.Entry() {
		leads.Keys = append(leads.Keys, segment.JournalKey(entry.Generation, entry.Number, 0))
	}
	found, err := r.source.FindOmitted(ctx, &m.Snapshot, leads)
	if err != nil {
		return err
	}
	if found {
		return errOmitted
	}
	if m.Incomplete != "" && !repeated {
		r.fruitless = fruitlessSearch{m.Incomplete, m.Began}
	}
	return nil
}

// warnOfSource logs what the round found out about the source's store and rows.
func (r *Runner) warnOfSource(ctx context.Context, m *Manifest) {
	if omitted := r.source.Omitted(); len(omitted) > 0 {
		r.opts.Log.WarnContext(ctx, "objects had to be copied by name", "objects", len(omitted), "key", omitted[0], "error", errOmitted)
	}
	if m.Incomplete != "" {
		r.opts.Log.WarnContext(ctx, "the snapshot is incomplete; run strandline fsck", "snapshot", m.ID, "reason", m.Incomplete)
	}
}
