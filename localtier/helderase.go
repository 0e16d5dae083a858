package localtier

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// No operator is told of held rows, so their writer applies deletes and purges to them. It replaces
// their content with zeros. The frames keep their places, because salvage numbers its appends by them.

// eraseDeleted erases a held directory's deleted rows, and its copies of rows that are in the log.
// The caller holds the directory's lock.
func (j *quarantineJudge) eraseDeleted(ctx context.Context, q Quarantine, v *verdict) error {
	if v.Erased == nil {
		v.Erased = salvage.Erased{}
	}
	e := eraser{fs: j.FS, cat: j.Catalog, q: q, verdict: v, deletes: map[string]streamDeletes{}}
	failures := e.removeRemnants()
	for _, l := range v.Left {
		failures = errors.Join(failures, e.erase(ctx, l))
	}
	return failures
}

// eraser is one run of eraseDeleted.
type eraser struct {
	fs      wal.FS
	cat     catalog.Catalog
	q       Quarantine
	verdict *verdict
	deletes map[string]streamDeletes
}

type streamDeletes struct {
	stream  catalog.Stream
	deleted stranded.Deleted
}

// removeRemnants deletes recycled segment files and torn writes. They contain rows, and salvage reads neither.
func (e *eraser) removeRemnants() error {
	names, err := e.fs.ReadDir(e.q.Dir)
	for _, name := range names {
		if strings.HasSuffix(name, ".free") || strings.HasSuffix(name, ".torn") {
			err = errors.Join(err, e.fs.Remove(filepath.Join(e.q.Dir, name)))
		}
	}
	return err
}

func (e *eraser) path(l leftOver) string { return filepath.Join(e.q.Dir, segment.FileName(l.ID)) }

func (e *eraser) erase(ctx context.Context, l leftOver) error {
	size, err := wal.FileSize(e.fs, e.path(l))
	if err != nil {
		return err
	}
	due := size > l.Bytes // the rest of a recycled file has older rows
	err = e.scan(l, func(_ *segment.Frame, b *segment.Batch) error {
		if b == nil {
			return nil
		}
		err := e.noteIfDeleted(ctx, l, b)
		due = due || e.unwanted(l, b) && slices.ContainsFunc(b.Rows, hasContent)
		return err
	})
	if err != nil || !due {
		return err
	}
	// The verdict comes first, so that salvage never appends zeros. After a crash, the next review continues.
	if err := e.verdict.write(e.fs, e.q.Dir); err != nil {
		return err
	}
	return e.rewrite(l)
}

func (e *eraser) unwanted(l leftOver, b *segment.Batch) bool {
	published := b.Last() < l.Base
	return published || e.verdict.Erased.Has(b)
}

func hasContent(r segment.Row) bool {
	nonZero := func(c byte) bool { return c != 0 }
	return slices.ContainsFunc(r.Payload, nonZero) || slices.ContainsFunc(r.Txn, nonZero)
}

// noteIfDeleted needs a recorded delete or trim. It keeps the rows that salvage skips as possibly deleted.
func (e *eraser) noteIfDeleted(ctx context.Context, l leftOver, b *segment.Batch) error {
	if e.unwanted(l, b) || isReserved(b.Stream) {
		return nil
	}
	d, known := e.deletes[b.Stream]
	if !known {
		var err error
		if d.stream, d.deleted, err = salvage.RecordedDeletes(ctx, e.cat, b.Stream); err != nil {
			return err
		}
		e.deletes[b.Stream] = d
	}
	fork := segment.Pos{Epoch: e.q.Chain.Epoch, Seq: e.verdict.Left[0].Base}
	if fork.Less(d.stream.LiveFrom) || d.deleted.Covers(fork, l.Term) {
		e.verdict.Erased[stranded.Hash(b.Stream)] = b.Last()
		e.verdict.Version = erasedVerdictVersion
	}
	return nil
}

// scan visits a segment's frames. The batch is nil for other kinds, and its rows alias the frame's payload.
func (e *eraser) scan(l leftOver, visit func(*segment.Frame, *segment.Batch) error) (err error) {
	file, err := e.fs.Open(e.path(l))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	sc, err := segment.NewScanner(file, l.Bytes)
	var payload []byte
	for err == nil {
		var frame segment.Frame
		if frame, err = sc.Next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		payload = append(payload[:0], frame.Payload...) // the scanner still needs the original for its digest
		frame.Payload = payload
		var batch *segment.Batch
		if frame.Kind == segment.KindBatch {
			batch = new(segment.Batch)
			if err := segment.DecodeBatchInto(payload, batch); err != nil {
				return err
			}
		}
		err = visit(&frame, batch)
	}
	return err
}

// rewrite atomically replaces a segment with an erased copy.
func (e *eraser) rewrite(l leftOver) error {
	temporary := e.path(l) + ".tmp"
	if err := e.fs.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := e.fs.Create(temporary)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(io.NewOffsetWriter(file, 0))
	if err := errors.Join(e.copyErased(out, l), out.Flush(), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, e.fs.Remove(temporary))
	}
	if err := e.fs.Rename(temporary, e.path(l)); err != nil {
		return err
	}
	return e.fs.SyncDir(e.q.Dir)
}

func (e *eraser) copyErased(to io.Writer, l leftOver) error {
	digest := xxhash.New()
	to = io.MultiWriter(to, digest)
	buf := segment.AppendHeader(nil, l.UUID)
	if _, err := to.Write(buf); err != nil {
		return err
	}
	return e.scan(l, func(f *segment.Frame, b *segment.Batch) (err error) {
		if b != nil && e.unwanted(l, b) {
			for _, row := range b.Rows {
				clear(row.Txn)
				clear(row.Payload)
			}
		}
		if f.Kind == segment.KindSeal {
			seal, err := segment.DecodeSeal(f.Payload)
			if err != nil {
				return err
			}
			seal.Digest = digest.Sum64()
			f.Payload = segment.AppendSeal(nil, seal)
		}
		if buf, err = segment.AppendFrame(buf[:0], l.UUID, f.Offset, f.Kind, f.Synced, f.Payload); err != nil {
			return err
		}
		_, err = to.Write(buf)
		return err
	})
}
