package localtier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// quarantineJudge decides which rows of a chain's quarantined directories are left for salvage, and
// deletes the rest. Its state is each directory's verdict, under that directory's file lock. It needs
// no open log, so it also runs for chains that the writer does not serve.
type quarantineJudge struct {
	*shardenv.Env
	rollback *rollbackGuard
	receipts *mirroring.Receipts
	at       func(Step) error // where tests cut
}

// judgeAside judges what lies in quarantine of this chain, and ends removals that were cut.
func (j *quarantineJudge) judgeAside(ctx context.Context) error {
	dir := filepath.Dir(j.Dir)
	if err := sweepRemoved(j.FS, dir); err != nil {
		j.Logger.Warn("could not free the disk space of a deleted quarantine directory", "dir", dir, "error", err)
	}
	entries, err := aside(j.FS, dir)
	if err != nil {
		return err
	}
	for _, q := range entries {
		if q.Chain != j.Chain {
			continue
		}
		err := j.judgeOne(ctx, q)
		var locked *wal.LockedError
		switch {
		case errors.As(err, &locked), errors.Is(err, fs.ErrNotExist):
			// Its owner still dies, or somebody salvages from it or removed it.
			j.Logger.Info("an old shard directory is in use, and will be checked later", "dir", q.Dir, "error", err)
		case errors.Is(err, wal.ErrFull):
			j.Logger.Warn("the disk is full; a quarantined directory will be checked at the next start", "dir", q.Dir, "error", err)
		case segment.IsStructural(err):
			// A person has to look; the chain goes on without it.
			j.Logger.Error("quarantined directory is damaged", "dir", q.Dir, "error", err)
			if aerr := j.Catalog.Audit(ctx, "corruption", q.Dir, err.Error()); aerr != nil {
				return errors.Join(err, aerr)
			}
		case err != nil:
			return fmt.Errorf("judge %s: %w", q.Dir, err)
		}
	}
	return nil
}

// judgeOne finds out what of a quarantined directory the chain does not have. One that
// was judged, and holds what the verdict says, is left alone: somebody may salvage from it.
func (j *quarantineJudge) judgeOne(ctx context.Context, q Quarantine) error {
	if v, err := readVerdict(j.FS, q.Dir); err != nil || v != nil && len(v.Left) > 0 {
		proven, perr := j.provenFiles(q, v)
		if err = errors.Join(err, perr); err != nil || len(proven) == 0 {
			return err
		}
	}
	lock, err := lockAside(j.FS, q.Dir)
	if err != nil {
		return err
	}
	v, err := j.verdictOf(ctx, q)
	if err == nil && v != nil {
		err = j.unlinkProven(q, v)
	}
	if err = errors.Join(err, lock.Close()); err != nil || v == nil || len(v.Left) > 0 {
		return err
	}
	return removeAside(ctx, j.FS, q)
}

// verdictOf is the standing verdict, or a new one. It is nil while it is too soon.
func (j *quarantineJudge) verdictOf(ctx context.Context, q Quarantine) (*verdict, error) {
	v, err := readVerdict(j.FS, q.Dir)
	if err != nil || v != nil {
		return v, err
	}
	dir, err := survey(ctx, j.FS, q.Dir)
	if err != nil {
		return nil, err
	}
	row, err := j.Catalog.Chain(ctx, j.Chain)
	if err != nil {
		return nil, fmt.Errorf("read the chain row: %w", err)
	}
	// Until a later term has a slot in the chain, one of these may still enter it: a PUT
	// that was on its way, absorbed by whoever finds it.
	if n := len(dir.all); n > 0 && !row.Closed && row.LastTerm <= dir.all[n-1].Term {
		return nil, nil
	}
	// A verdict is final. One based on a catalog that lost commits during these reads would
	// list published rows, and salvage would append them a second time.
	if err := j.rollback.confirm(ctx, row); err != nil {
		return nil, err
	}
	var left []leftOver
	for {
		if left, err = j.unpublishedRows(ctx, row, dir); err != nil {
			return nil, err
		}
		now, err := j.rollback.stillHas(ctx, row)
		if err != nil {
			return nil, err
		}
		// leftAfterRebuild would take slots that were deleted during its reads for unpublished.
		// A closed chain gains no slots, so this loop ends.
		if !row.Closed || now.Trimmed == row.Trimmed {
			break
		}
		row = now
	}
	if err := j.Witness.Poll(ctx, j.Now()); err != nil {
		return nil, err
	}
	if len(left) > 0 && !row.Rebuilt() { // a rebuild has its own report
		if err := j.receipts.ReportLostInQuarantine(ctx, q.Dir, left[0].Base); err != nil {
			return nil, err
		}
	}
	found, err := j.findUnacknowledged(ctx, q, row, dir, left)
	if err != nil {
		return nil, fmt.Errorf("check whether the rows were acknowledged: %w", err)
	}
	proven := found != nil && found.proven
	if !proven && j.onlyImported(q, dir, left) {
		found = &unacknowledged{proven: true}
	}
	return j.storeVerdict(ctx, q, left, found)
}

// storeVerdict reports and writes the verdict. It omits rows that are proven unacknowledged, so they are deleted like published ones.
func (j *quarantineJudge) storeVerdict(ctx context.Context, q Quarantine, left []leftOver, found *unacknowledged) (_ *verdict, err error) {
	v := &verdict{Version: verdictVersion, ID: uuid.New(), Since: j.Now().UTC(), Left: left}
	switch {
	case found == nil:
		err = j.auditAside(ctx, q, v)
	case found.proven:
		v.Left = []leftOver{}
		err = j.auditUnacknowledged(ctx, q, left)
	default:
		err = j.beginHold(ctx, q, v, found.since)
	}
	if err != nil {
		return nil, err
	}
	if len(v.Left) == 0 || v.Hold != nil {
		err = stranded.Resolve(ctx, j.Catalog, j.Chain, q.Writer)
	} else {
		err = errors.Join(j.reportUnmarked(ctx, q, left), describeQuarantined(ctx, j.FS, j.Address, q, v).Store(ctx, j.Catalog))
	}
	if err != nil {
		return nil, err
	}
	// A crash before this: the same again, with a second audit record. After it: the
	// verdict stands, and what it does not list is unlinked at the next start.
	if err := v.write(j.FS, q.Dir); err != nil {
		return nil, err
	}
	return v, j.at(StepJudged)
}

// leftOvers is the decision what stays: the rows from the first on that is not proven
// absorbed, by segment. Slots enter a chain in order, so behind that one nothing is: what
// would prove otherwise is a mistake, and kept.
func leftOvers(all []leftOver, through func(leftOver) segment.Seq) []leftOver {
	n := 0
	for n < len(all) && through(all[n]) >= all[n].Next {
		n++
	}
	out := []leftOver{}
	for i, l := range all[n:] {
		if i == 0 {
			l.Base = max(l.Base, through(l)) // its first rows may be in the chain
		}
		if l.Next > l.Base {
			out = append(out, l)
		}
	}
	return out
}

// slotPage is how many slot rows are read at a time.
const slotPage = 1000

// proof says up to which seq, exclusive, the chain has a segment's rows, by the catalog
// alone: the slot row of that segment, or, once that is gone, the term table. A chain may
// have fewer of them than lie here: a copy of this directory resumed with what the segment
// held when it was copied, and this one went on. The rest is not proven.
//
// A term of another writer proves only what CHECKPOINT covers here: those segments came
// from the bucket (hydrate). Above it, it is a catalog that gave the term out twice.
func (j *quarantineJudge) proof(ctx context.Context, dir surveyed) (func(leftOver) segment.Seq, error) {
	terms, err := j.Catalog.Terms(ctx, j.Chain)
	if err != nil {
		return nil, fmt.Errorf("read the terms: %w", err)
	}
	last := make(map[segment.Term]catalog.TermRow)
	for _, t := range terms {
		if t.First != 0 {
			last[t.Term] = t
		}
	}
	slots, err := salvage.SlotsOf(ctx, j.Catalog, j.Chain, dir.all)
	if err != nil {
		return nil, err
	}
	row, err := j.Catalog.Chain(ctx, j.Chain) // behind them: what is not trimmed by now was listed
	if err != nil {
		return nil, fmt.Errorf("read the chain row: %w", err)
	}
	return func(l leftOver) segment.Seq {
		if r := slots[l.UUID]; r.ID != 0 {
			// After a rebuild, the row of a deleted slot omits the seqs that have expired.
			if r.First > l.Base && r.ID >= row.Trimmed {
				return 0
			}
			return r.Next // the row of a trimmed slot may tell of those before it, too
		}
		if l.ID >= row.Trimmed {
			// Its slot's row would be there. The term says nothing then: behind a catalog that was
			// rolled back another writer may have had the same one.
			return 0
		}
		if t, ok := last[l.Term]; ok && (t.Owner == dir.writer || l.ID <= dir.checkpoint) {
			return t.LastSeq + 1
		}
		return 0
	}, nil
}

// auditAside records what is left where everybody looks.
func (j *quarantineJudge) auditAside(ctx context.Context, q Quarantine, v *verdict) error {
	rows := v.rows()
	detail := fmt.Sprintf("the directory of writer %s was superseded; all its rows are in the log, so it was deleted", q.Writer)
	if rows > 0 {
		j.Logger.Warn("keeping quarantined rows, because they may have been acknowledged; see strandline quarantine ls", "rows", rows, "dir", q.Dir)
		detail = fmt.Sprintf("the directory of writer %s diverged from the log: quarantined %s in %s, from seq %d of term %d, in %s: append them again with `strandline salvage`",
			q.Writer, printable.Count(rows, "row"), printable.Count(len(v.Left), "segment"), v.Left[0].Base, v.Left[0].Term, q.Dir)
	}
	if err := j.Catalog.Audit(ctx, "quarantine", j.Chain.String(), detail); err != nil {
		return fmt.Errorf("record the quarantine: %w", err)
	}
	return nil
}

// provenFiles names the segments that the verdict does not list.
func (j *quarantineJudge) provenFiles(q Quarantine, v *verdict) (out []string, err error) {
	if v == nil {
		return nil, nil
	}
	names, err := j.FS.ReadDir(q.Dir)
	for _, name := range names {
		id, ok := segment.ParseFileName(name)
		if ok && !slices.ContainsFunc(v.Left, func(l leftOver) bool { return l.ID == id }) {
			out = append(out, name)
		}
	}
	return out, err
}

// unlinkProven unlinks them.
func (j *quarantineJudge) unlinkProven(q Quarantine, v *verdict) error {
	proven, err := j.provenFiles(q, v)
	if err != nil || len(proven) == 0 {
		return err
	}
	for _, name := range proven {
		if err := j.FS.Remove(filepath.Join(q.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("unlink a segment that the chain has: %w", err)
		}
	}
	// A crash before this brings some back: not listed, so unlinked again.
	return j.FS.SyncDir(q.Dir)
}
