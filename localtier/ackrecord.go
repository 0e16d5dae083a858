package localtier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/localtier/internal/timeout"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	ackRecordFile     = "acks.json"
	ackRecordVersion  = 1
	maxAckRecordBytes = 16 << 10
)

// ackRecord states that a shard directory has acknowledged its rows from one seq on only after the
// mirror or the bucket had them. It is created while the deployment has a minimum acknowledgement, and
// deleted before any weaker acknowledgement. See neverAcknowledged.
type ackRecord struct {
	Version int          `json:"version"`
	Writer  segment.UUID `json:"writer"`
	From    segment.Seq  `json:"from"`
	// Term is the last one that maintained the record. Older releases ignore the file.
	Term segment.Term `json:"term"`
	// Server and Generation identify the catalog as it was before any of those rows was written.
	Server     lostcommits.Server `json:"server"`
	Generation uint32             `json:"generation"`
	// Pending is set when the directory is quarantined, if the record covers its unpublished rows.
	Pending pendingVerdict `json:"pending,omitzero"`
}

// describes reports whether r, which may be nil, is valid for a directory whose newest segment is of a term.
func (r *ackRecord) describes(writer segment.UUID, newest segment.Term) bool {
	return r != nil && r.Writer == writer && newest <= r.Term
}

// readAckRecord returns nil if a shard directory has no record that this release can decode.
func readAckRecord(fsys wal.FS, dir string) (*ackRecord, error) {
	b, err := wal.ReadFile(fsys, filepath.Join(dir, ackRecordFile), maxAckRecordBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return decodeAckRecord(b), nil
}

func decodeAckRecord(b []byte) *ackRecord {
	var r ackRecord
	if json.Unmarshal(b, &r) != nil || r.Version != ackRecordVersion || r.From == 0 {
		return nil
	}
	return &r
}

func hasAckRecord(fsys wal.FS, dir string) bool {
	r, err := readAckRecord(fsys, dir)
	return err == nil && r != nil
}

// ackRecorder is the state of a serving shard's ackRecord. It changes under localMark.lock.
type ackRecorder struct {
	mayExist atomic.Bool // the file may exist, or is about to
	unsaved  atomic.Bool // the file does not have current yet
	current  *ackRecord
	next     *ackRecord // names a newer server, and replaces current once the rows before it are published
}

func (s *shardLog) hasMinimumAck() bool { return s.witness.MinAck() != "" }

// beginAckRecord extends the directory's record to the new term, or creates one that starts at next.
// Call it before the term's first segment.
func (s *shardLog) beginAckRecord(ctx context.Context, next segment.Seq) error {
	const failed = "record how the shard acknowledges rows: %w"
	r, err := readAckRecord(s.fs(), s.dir)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	s.acks.mayExist.Store(r != nil)
	s.acks.current = nil
	st := s.wal.State()
	switch {
	case st.Segment != 0 && r.describes(s.owner, st.Start.Term):
		r.Term, r.Pending = s.term, pendingVerdict{}
	case s.hasMinimumAck():
		if r, err = s.newAckRecord(ctx); err != nil {
			return fmt.Errorf(failed, err)
		}
		r.From = max(next, 1)
	default:
		return nil
	}
	// A shard must start on a full disk, so that it can publish its rows.
	if err := s.saveAckRecord(r); err != nil && !errors.Is(err, wal.ErrFull) {
		return fmt.Errorf(failed, err)
	}
	return nil
}

// newAckRecord leaves From to its caller.
func (s *shardLog) newAckRecord(ctx context.Context) (*ackRecord, error) {
	server, err := s.limits.mirror.currentServer(ctx)
	if err != nil {
		return nil, err
	}
	generation, err := catalog.Generation(ctx, statetable.Of(s.catalog))
	if err != nil {
		return nil, err
	}
	return &ackRecord{Version: ackRecordVersion, Writer: s.owner, Term: s.term, Server: server, Generation: generation}, nil
}

func (s *shardLog) saveAckRecord(r *ackRecord) error {
	s.acks.mayExist.Store(true)
	s.acks.current, s.acks.next = r, nil
	err := r.write(s.fs(), s.dir)
	s.acks.unsaved.Store(err != nil)
	return err
}

func (r *ackRecord) write(fsys wal.FS, dir string) error {
	b, _ := json.Marshal(r) // no field can fail to encode
	return wal.ReplaceFile(fsys, filepath.Join(dir, ackRecordFile), b)
}

// retryAckRecord saves a record that the disk refused. After a failure, a takeover only keeps more rows.
func (s *shardLog) retryAckRecord(ctx context.Context) {
	if !s.acks.unsaved.Load() {
		return
	}
	_ = s.withMark(ctx, func() {
		if s.acks.current != nil && s.stoppedBy() == nil {
			_ = s.saveAckRecord(s.acks.current)
		}
	})
}

// renewAckRecord creates the record if the minimum was set during the term. It also moves the record to the
// current database server, so that one doubtful failover does not put all later rows in doubt.
// The next call retries after a failure.
func (s *shardLog) renewAckRecord(ctx context.Context) {
	s.retryAckRecord(ctx)
	if !s.hasMinimumAck() || s.stoppedBy() != nil {
		return
	}
	a := &s.acks
	_ = s.withMark(ctx, func() {
		if a.next == nil && s.ackRecordOutdated() {
			_ = timeout.Do(ctx, markTimeout, s.prepareAckRecord)
		}
		if a.next == nil {
			return
		}
		if a.current == nil || s.chainRow().NextSeq >= a.next.From {
			_ = s.saveAckRecord(a.next)
		}
	})
}

// pollServer keeps the server that ackRecordOutdated compares up to date, unless renewMirrorMarks does.
func (w *Writer) pollServer(ctx context.Context) {
	if w.opts.witness.MinAck() != "" && w.opts.mirror.Known() != mirrortable.Enabled {
		_, _ = w.limits.mirror.currentServer(ctx) // the next poll retries
	}
}

func (s *shardLog) ackRecordOutdated() bool {
	if s.acks.current == nil {
		return true
	}
	latest := s.limits.mirror.lastServer.Load()
	return latest != nil && latest.Session != s.acks.current.Server.Session
}

func (s *shardLog) prepareAckRecord(ctx context.Context) error {
	r, err := s.newAckRecord(ctx)
	if err != nil {
		return err
	}
	// In this order, a concurrent local acknowledgement either is of an earlier row or withdraws the record.
	s.acks.mayExist.Store(true)
	r.From = max(s.wal.State().Next, 1)
	s.acks.next = r
	return nil
}

// withdrawAckRecord must succeed before a client is told of rows that only this disk has.
// Its error has no kind, because callers take most kinds to mean that nothing was written.
func (s *shardLog) withdrawAckRecord(ctx context.Context) error {
	if !s.acks.mayExist.Load() {
		return nil
	}
	var err error
	lockErr := s.withMark(ctx, func() { err = s.removeAckRecord() })
	if err = errors.Join(lockErr, err); err != nil {
		return fmt.Errorf("rows were written to %s, but cannot be acknowledged until %s is deleted there; retry: %s", s.dir, ackRecordFile, err.Error())
	}
	return nil
}

func (s *shardLog) removeAckRecord() error {
	a := &s.acks
	if !a.mayExist.Load() {
		return nil
	}
	a.current, a.next = nil, nil
	a.unsaved.Store(false)
	if err := s.fs().Remove(filepath.Join(s.dir, ackRecordFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.fs().SyncDir(s.dir); err != nil {
		return err
	}
	if err := s.stoppedBy(); err != nil {
		return err // the directory may have moved to the quarantine with its record
	}
	a.mayExist.Store(false)
	return nil
}
