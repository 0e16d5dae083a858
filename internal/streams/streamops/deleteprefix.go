package streamops

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
)

// PrefixProgress lets a prefix delete continue in a new database session. Finished batches are in the
// journal, so only the latest one is repeated, which fails if the catalog has lost any of them. No
// stream loses rows that it has gained since it was listed.
type PrefixProgress struct {
	recorded bool             // the prefix is recorded for salvage
	after    string           // the last stream of the finished batches
	latest   []catalog.Stream // the latest batch, as it was listed
	listed   bool             // no stream follows those
}

// DeletePrefix deletes the uploaded and stranded rows of all streams whose name starts with prefix.
// It is not atomic: after an error, the result counts the streams that were deleted.
func (m *Manager) DeletePrefix(ctx context.Context, prefix string, o DeleteOptions) (Deletion, error) {
	if o.Progress == nil {
		o.Progress = &PrefixProgress{}
	}
	d := &prefixDelete{m: m, prefix: prefix, opts: o, done: Deletion{Sample: []string{}}}
	if err := CheckDeletePrefix(prefix); err != nil {
		return d.done, err
	}
	err := dbsession.Run(ctx, m.cat, d.deleteRemaining)
	if err != nil {
		err = fmt.Errorf("deleting prefix %q stopped after %s; repeat it to continue: %w", prefix, printable.Count(d.done.Streams, "stream"), err)
	}
	return d.done, err
}

// prefixDelete is one call of DeletePrefix.
type prefixDelete struct {
	m      *Manager
	prefix string
	opts   DeleteOptions
	done   Deletion
}

func (d *prefixDelete) deleteRemaining(ctx context.Context) error {
	p := d.opts.Progress
	if p.listed || len(p.latest) > 0 {
		if err := d.deleteListed(ctx, p.latest); err != nil || p.listed {
			return err
		}
	}
	var batch []catalog.Stream
	err := EachStream(ctx, d.m.cat, d.prefix, p.after, func(s *catalog.Stream) (bool, error) {
		if d.opts.Only != nil && !d.opts.Only(s.Name) {
			return true, nil
		}
		var err error
		if len(batch) == deleteBatchSize { // only now is it known not to be the last
			err = d.deleteListed(ctx, batch)
			batch = nil
		}
		batch = append(batch, *s)
		return true, err
	})
	if err != nil {
		return err
	}
	p.listed = true
	return d.deleteListed(ctx, batch)
}

// deleteListed includes the streams that are already deleted, because that delete may lack its journal entry.
func (d *prefixDelete) deleteListed(ctx context.Context, batch []catalog.Stream) error {
	p := d.opts.Progress
	repeated := len(batch) > 0 && len(p.latest) > 0 && batch[0].Name == p.latest[0].Name
	if len(batch) > 0 {
		p.latest = batch
	}
	cuts := make([]catalog.StreamCut, len(batch))
	var counted []string
	for i, s := range batch {
		cuts[i] = catalog.StreamCut{Name: s.Name, Delete: true}
		counts := !s.Deleted || d.opts.Purge
		if counts && s.Name > p.after {
			counted = append(counted, s.Name)
		}
		if repeated || !counts {
			cuts[i].Through = s.Last
		}
	}
	err := journal.Batch(ctx, func(ctx context.Context) error {
		if !p.recorded {
			if err := stranded.RecordPrefix(ctx, d.m.cat, d.prefix); err != nil {
				return err
			}
		}
		err := d.m.deleteBatch(ctx, cuts, d.opts)
		if err == nil && d.opts.Committed != nil {
			d.opts.Committed(ctx, d.done.Streams+len(counted), p.listed)
		}
		return err
	})
	if err != nil {
		return err
	}
	p.recorded = true
	if len(batch) > 0 {
		p.after = batch[len(batch)-1].Name
	}
	d.done.Add(Deletion{Streams: len(counted), Sample: counted})
	return nil
}
