package localtier

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// describeQuarantined returns the record of a directory that has rows to salvage.
func describeQuarantined(ctx context.Context, fsys wal.FS, address string, q Quarantine, v *verdict) *stranded.Quarantined {
	holder := stranded.Holder{Epoch: q.Chain.Epoch, Shard: q.Chain.Shard, Writer: q.Writer, Address: address}
	record := &stranded.Quarantined{Holder: holder, Dir: q.Dir, Rows: v.rows(), Streams: map[erasure.Tag]uint64{}}
	err := salvage.EachBatch(ctx, fsys, v.directory(q), func(b *segment.Batch) {
		record.Streams[erasure.TagOf(b.Stream)] += uint64(len(b.Rows))
	})
	unknown := err != nil || len(record.Streams) > stranded.MaxQuarantinedStreams
	if unknown {
		record.Streams = nil
	} else if len(record.Streams) == 0 { // it has only system records
		record.Rows = 0
	}
	return record
}

// quarantineRecords keeps the catalog's records equal to a writer's disk, which commands change too.
// It also restores those that a rebuild has dropped.
type quarantineRecords struct {
	o       Options
	current bool
	known   []Quarantine // the directories at the last update, with Judged and Salvaged set
}

// update makes no query while the quarantine is unchanged, or if the disk never had one.
func (r *quarantineRecords) update(ctx context.Context) error {
	fsys, root := r.o.fs(), filepath.Join(r.o.Dir, quarantineDir)
	if _, err := fsys.ReadDir(root); errors.Is(err, fs.ErrNotExist) && r.known == nil {
		return nil
	}
	entries, verdicts, err := r.read()
	if err != nil {
		return err
	}
	if r.current && slices.Equal(entries, r.known) {
		return nil
	}
	r.current, r.known = false, entries
	recorded, err := stranded.ListQuarantined(ctx, r.o.Catalog)
	if err != nil {
		return err
	}
	for _, record := range recorded {
		own := record.Address == r.o.Address && filepath.Dir(record.Dir) == root
		// An unjudged directory gets its record before its verdict.
		remains := slices.ContainsFunc(entries, func(q Quarantine) bool { return q.Dir == record.Dir && !q.Salvaged })
		if own && !remains {
			err = errors.Join(err, r.forget(ctx, record.Dir))
		} else if own {
			delete(verdicts, record.Dir)
		}
	}
	for _, q := range entries {
		if v := verdicts[q.Dir]; v != nil {
			err = errors.Join(err, describeQuarantined(ctx, fsys, r.o.Address, q, v).Store(ctx, r.o.Catalog))
		}
	}
	r.current = err == nil
	return err
}

// forget keeps the record of a directory that was quarantined after the disk was read.
func (r *quarantineRecords) forget(ctx context.Context, dir string) error {
	listed := slices.ContainsFunc(r.known, func(q Quarantine) bool { return q.Dir == dir })
	if _, err := r.o.fs().ReadDir(dir); !listed && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return stranded.ForgetQuarantined(ctx, r.o.Catalog, dir)
}

// read returns the directories, and the verdicts of those that await salvage.
func (r *quarantineRecords) read() ([]Quarantine, map[string]*verdict, error) {
	fsys, verdicts := r.o.fs(), map[string]*verdict{}
	entries, err := aside(fsys, r.o.Dir)
	if err != nil {
		return nil, nil, err
	}
	for i := range entries {
		q := &entries[i]
		v, err := readVerdict(fsys, q.Dir)
		if segment.IsStructural(err) { // judgeAside reports it, and salvage refuses it
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		if v == nil || v.Hold != nil || len(v.Left) == 0 {
			continue
		}
		q.Judged = true
		q.Salvaged, _ = salvage.IsDone(fsys, q.Dir, v.ID) // after an error, the rows await salvage
		if !q.Salvaged {
			verdicts[q.Dir] = v
		}
	}
	return entries, verdicts, nil
}
