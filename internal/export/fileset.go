package export

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/export/exportsource"
)

const (
	// openWriters is how many partitions are encoded as their rows arrive. It covers a run that crosses midnight.
	openWriters = 2
	// maxSpillBytes and maxPartitions end a set early, to bound its temporary file and its checkpoint.
	maxSpillBytes = 4 << 30
	maxPartitions = 1 << 15
	// maxFileFactor is how far one partition's file may exceed Options.FileBytes while the others are small.
	maxFileFactor = 8
	// writersBytes bounds the writers of spilled partitions, each of which takes at least minWriterBytes.
	writersBytes   = 48 << 20
	minWriterBytes = 6 << 20
	// columnWriterBytes is what each --column adds to that.
	columnWriterBytes = 64 << 10
)

// fileSet writes the files of one commit, one for each partition. An export without partitioning has one
// partition. It ends in a successful finish, or in abort.
type fileSet struct {
	ledger    *ledger
	fileBytes int64
	columns   int // how many Options.Columns there are
	newWriter func(stagingWriter) *fileWriter

	partitions []*partition // in the order of their files
	byPeriod   map[period]*partition
	latest     *partition
	bytes      int64
	streams    streamSet // only with partitioning
	spans      spans
	spill      spill
}

// partition is the rows of one file.
type partition struct {
	period period
	bytes  int64
	queue  spillQueue

	name   string      // empty until it is reserved
	writer *fileWriter // nil while its rows are spilled, and once the file is staged
	file   pendingFile
	tally  tally
}

func newFileSet(l *ledger, o *Options, newWriter func(stagingWriter) *fileWriter) *fileSet {
	return &fileSet{
		ledger: l, fileBytes: o.FileBytes, columns: len(o.Columns), newWriter: newWriter, byPeriod: map[period]*partition{},
		spill: spill{dir: l.to.spillDir(), maxBytes: int(min(spillBufferBytes, o.FileBytes/2))},
	}
}

func (s *fileSet) add(ctx context.Context, row *exportsource.Row) error {
	by := s.ledger.partitionBy
	if n := by.periodOf(row.Time); s.latest == nil || s.latest.period != n {
		if err := s.selectPartition(ctx, n); err != nil {
			return err
		}
	}
	if by != "" {
		s.streams.add(row.Stream)
	}
	s.spans.add(row)
	p, size := s.latest, int64(row.Size())
	p.bytes += size
	s.bytes += size
	if p.writer == nil {
		return s.spill.add(&p.queue, row)
	}
	return p.explain(p.writer.add(row))
}

func (s *fileSet) selectPartition(ctx context.Context, n period) error {
	if s.latest = s.byPeriod[n]; s.latest != nil {
		return nil
	}
	p := &partition{period: n, file: pendingFile{Folder: s.ledger.partitionBy.folder(n)}}
	s.latest, s.byPeriod[n], s.partitions = p, p, append(s.partitions, p)
	if len(s.partitions) > openWriters {
		return nil
	}
	if err := s.reserve(ctx); err != nil {
		return err
	}
	return p.explain(s.open(ctx, p))
}

// reserve gives every partition the name of its file.
func (s *fileSet) reserve(ctx context.Context) error {
	folders := make([]string, len(s.partitions))
	for i, p := range s.partitions {
		folders[i], p.name = p.file.Folder, s.ledger.nextFile(i, p.file.Folder)
	}
	return s.ledger.reserve(ctx, folders)
}

func (s *fileSet) open(ctx context.Context, p *partition) error {
	out, err := s.ledger.to.stage(ctx, p.name)
	if err != nil {
		return err
	}
	p.writer = s.newWriter(out)
	return nil
}

func (p *partition) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("write %s: %w", p.name, err)
}

// full reports whether to commit the set. Waiting until the average file has its size keeps the files per partition few.
func (s *fileSet) full() bool {
	hasLargeFile := slices.ContainsFunc(s.partitions, func(p *partition) bool { return p.bytes/maxFileFactor >= s.fileBytes })
	atLimit := s.spill.size >= maxSpillBytes || len(s.partitions) >= maxPartitions
	return s.bytes/int64(len(s.partitions)) >= s.fileBytes || hasLargeFile || atLimit
}

// finish stages all files. It leaves the commit's cursor to the caller.
func (s *fileSet) finish(ctx context.Context) (*commit, error) {
	if len(s.partitions) > openWriters {
		slices.SortFunc(s.partitions[openWriters:], func(a, b *partition) int { return cmp.Compare(a.period, b.period) })
		if err := s.reserve(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.spill.seal(); err != nil {
		return nil, err
	}
	c := &commit{Streams: s.streams.encode(), Spans: s.spans}
	if s.ledger.partitionBy == "" {
		c.Streams = s.latest.writer.streams.encode()
	}
	if err := s.stageAll(ctx); err != nil {
		return nil, err
	}
	s.spill.close()
	c.pendingFile = s.partitions[0].file
	for _, p := range s.partitions[1:] {
		c.More = append(c.More, p.file)
	}
	return c, nil
}

// stageAll writes several small files at a time, because each waits for a few syncs or requests.
func (s *fileSet) stageAll(ctx context.Context) error {
	memory := semaphore.NewWeighted(writersBytes)
	group, running := errgroup.WithContext(ctx)
	for _, p := range s.partitions {
		weight := min(minWriterBytes+int64(s.columns)*columnWriterBytes+3*p.bytes, writersBytes) // its rows, their pages and the upload
		if err := memory.Acquire(running, weight); err != nil {
			return cmp.Or(group.Wait(), err)
		}
		group.Go(func() error {
			defer memory.Release(weight)
			return p.explain(s.stage(ctx, p))
		})
	}
	return group.Wait()
}

func (s *fileSet) stage(ctx context.Context, p *partition) (err error) {
	if p.writer == nil {
		if err := s.open(ctx, p); err != nil {
			return err
		}
		if err := s.spill.replay(&p.queue, p.writer.add); err != nil {
			return err
		}
	}
	file, err := p.writer.finish()
	if err != nil {
		return err
	}
	p.tally = p.writer.tally
	p.file.staged, p.file.Rows, p.file.ErrorRows = file, p.writer.rows, p.tally.errorRows
	if s.ledger.partitionBy != "" {
		p.file.Members = s.streams.members(&p.writer.streams)
	}
	p.writer = nil
	return nil
}

// abort deletes the staged files if it can. Otherwise the next run does.
func (s *fileSet) abort(ctx context.Context) {
	s.spill.close()
	finished := map[string][]string{}
	for _, p := range s.partitions {
		if p.writer != nil {
			p.writer.abort()
		} else if p.file.ID != "" {
			finished[p.name] = []string{p.file.ID}
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_ = s.ledger.discard(ctx, finished) // the caller already has an error
}
