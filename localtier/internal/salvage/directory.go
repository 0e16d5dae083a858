package salvage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Directory is a quarantined directory, as its verdict describes it.
type Directory struct {
	Path    string
	Chain   segment.Chain
	Verdict segment.UUID
	Left    []Segment
	Erased  Erased
}

// Segment is a segment with rows that the chain does not have. They begin at Base, which in a verdict
// may be after the segment's first row. Only its first Bytes are valid, because the newest may have been open.
type Segment struct {
	ID    segment.ID   `json:"segment"`
	UUID  segment.UUID `json:"uuid"`
	Base  segment.Seq  `json:"base"`
	Next  segment.Seq  `json:"next"`
	Term  segment.Term `json:"term"`
	Bytes int64        `json:"bytes"`
	// Imported counts the seqs that salvage leaves to an importer.
	Imported uint64 `json:"imported,omitempty"`
}

// Salvageable counts the rows that salvage would read.
func (l Segment) Salvageable() uint64 { return uint64(l.Next-l.Base) - l.Imported }

// Erased has the last erased seq of each stream, by stranded.Hash of its name.
type Erased map[string]segment.Seq

// Has reports whether the content of a batch was erased.
func (e Erased) Has(b *segment.Batch) bool {
	return len(e) > 0 && b.Last() <= e[stranded.Hash(b.Stream)]
}

// covered returns, in order, the streams whose skipped rows are all erased.
func (e Erased) covered(skipped skippedRows) (streams []string) {
	for stream, span := range skipped {
		if span.Last <= e[stranded.Hash(stream)] {
			streams = append(streams, stream)
		}
	}
	slices.Sort(streams)
	return streams
}

// EachBatch visits the batches of a directory that salvage would consider.
func EachBatch(ctx context.Context, fsys wal.FS, dir Directory, visit func(*segment.Batch)) error {
	j := job{Options: Options{FS: fsys, Shards: 1}, dir: dir}
	return j.eachFrame(ctx, func(_ context.Context, f *leftFrame) error {
		visit(&f.Batch)
		return nil
	})
}

func (j *job) eachFrame(ctx context.Context, visit func(context.Context, *leftFrame) error) error {
	for _, l := range j.dir.Left {
		if err := j.scanSegment(ctx, l, visit); err != nil {
			return err
		}
	}
	return nil
}

// scanSegment visits the frames of one segment that the chain does not have.
func (j *job) scanSegment(ctx context.Context, l Segment, visit func(context.Context, *leftFrame) error) (err error) {
	path := filepath.Join(j.dir.Path, segment.FileName(l.ID))
	f, err := j.FS.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sc, err := segment.NewScanner(f, l.Bytes)
	if err != nil {
		return segment.InFile(err, path, l.ID)
	}
	if sc.UUID() != l.UUID {
		return &segment.CorruptionError{File: path, Segment: l.ID, UUID: sc.UUID(), Reason: fmt.Sprintf("the verdict is about segment %s", l.UUID)}
	}
	ordinals := make(map[segment.Shard]uint64)
	var digest segment.RowsDigest
	for {
		frame, err := sc.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return segment.InFile(err, path, l.ID)
		}
		if frame.Kind == segment.KindDigest {
			if digest, err = segment.DecodeDigest(frame.Payload); err != nil {
				return segment.InFile(err, path, l.ID)
			}
		}
		if frame.Kind != segment.KindBatch {
			continue // the chain's consumers and producers have continued without this directory
		}
		b, err := segment.DecodeBatch(frame.Payload)
		if err != nil {
			return segment.InFile(err, path, l.ID)
		}
		if reserved := strings.HasPrefix(b.Stream, "~"); reserved {
			continue // a system record describes the diverged history
		}
		if partitions.IsImported(b.Stream, b.Producer) {
			continue // only the importer can store these rows at their offsets
		}
		// Published frames count too, because another copy's verdict may leave more of the segment.
		shard := segment.ShardOf(b.Stream, j.Shards)
		ordinals[shard]++
		if b.Last() < l.Base {
			continue
		}
		if b.First < l.Base {
			b.Rows, b.First = b.Rows[l.Base-b.First:], l.Base // a trim can end inside a frame
		}
		if err := visit(ctx, newLeftFrame(b, l, ordinals[shard], digest)); err != nil {
			return fmt.Errorf("salvage rows %d to %d of stream %q: %w", b.First, b.Last(), b.Stream, err)
		}
	}
}
