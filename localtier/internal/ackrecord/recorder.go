package ackrecord

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Shard is what a Recorder needs from its shard.
type Shard interface {
	// ChainRow returns the chain's row as last seen.
	ChainRow() catalog.ChainRow
	// StoppedBy returns why the shard has stopped, or nil.
	StoppedBy() error
}

// Database identifies the catalog's server.
type Database interface {
	CurrentServer(ctx context.Context) (lostcommits.Server, error)
	// LastServer returns the latest result of CurrentServer, or nil.
	LastServer() *lostcommits.Server
}

// Recorder keeps a serving shard's Record up to date. After Begin, it is safe for concurrent use.
type Recorder struct {
	*shardenv.Env
	shard    Shard
	database Database
	marks    *marks.Store // the fields below change under its lock

	mayExist atomic.Bool // the file may exist, or is about to
	unsaved  atomic.Bool // the file does not have current yet
	current  *Record
	next     *Record // names a newer server, and replaces current once the rows before it are published
}

// NewRecorder returns a Recorder that has not read the directory yet.
func NewRecorder(env *shardenv.Env, shard Shard, database Database, store *marks.Store) *Recorder {
	return &Recorder{Env: env, shard: shard, database: database, marks: store}
}

// MayExist reports whether the directory may have a record.
func (a *Recorder) MayExist() bool { return a.mayExist.Load() }

func (a *Recorder) hasMinimumAck() bool { return a.Witness.MinAck() != "" }

// Begin extends the directory's record to the new term, or creates one that starts at next.
// Call it before the term's first segment.
func (a *Recorder) Begin(ctx context.Context, next segment.Seq) error {
	const failed = "record how the shard acknowledges rows: %w"
	r, err := Read(a.FS, a.Dir)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	a.mayExist.Store(r != nil)
	a.current = nil
	st := a.WAL().State()
	switch {
	case st.Segment != 0 && r.Describes(a.Owner(), st.Start.Term):
		r.Term, r.Pending = a.Term(), Pending{}
	case a.hasMinimumAck():
		if r, err = a.newRecord(ctx); err != nil {
			return fmt.Errorf(failed, err)
		}
		r.From = max(next, 1)
	default:
		return nil
	}
	// A shard must start on a full disk, so that it can publish its rows.
	if err := a.save(r); err != nil && !errors.Is(err, wal.ErrFull) {
		return fmt.Errorf(failed, err)
	}
	return nil
}

// newRecord leaves From to its caller.
func (a *Recorder) newRecord(ctx context.Context) (*Record, error) {
	server, err := a.database.CurrentServer(ctx)
	if err != nil {
		return nil, err
	}
	generation, err := catalog.Generation(ctx, a.Catalog)
	if err != nil {
		return nil, err
	}
	return &Record{Version: version, Writer: a.Owner(), Term: a.Term(), Server: server, Generation: generation}, nil
}

func (a *Recorder) save(r *Record) error {
	a.mayExist.Store(true)
	a.current, a.next = r, nil
	err := r.Write(a.FS, a.Dir)
	a.unsaved.Store(err != nil)
	return err
}

// Retry saves a record that the disk refused. After a failure, a takeover only keeps more rows.
func (a *Recorder) Retry(ctx context.Context) {
	if !a.unsaved.Load() {
		return
	}
	_ = a.marks.WithLock(ctx, func() {
		if a.current != nil && a.shard.StoppedBy() == nil {
			_ = a.save(a.current)
		}
	})
}

// Renew creates the record if the minimum was set during the term. It also moves the record to the
// current database server, so that one doubtful failover does not put all later rows in doubt.
// The next call retries after a failure.
func (a *Recorder) Renew(ctx context.Context) {
	a.Retry(ctx)
	if !a.hasMinimumAck() || a.shard.StoppedBy() != nil {
		return
	}
	_ = a.marks.WithLock(ctx, func() {
		if a.next == nil && a.outdated() {
			_ = latency.Within(ctx, a.Delays().ForCatalog(marks.Timeout), a.prepare)
		}
		if a.next == nil {
			return
		}
		if a.current == nil || a.shard.ChainRow().NextSeq >= a.next.From {
			_ = a.save(a.next)
		}
	})
}

func (a *Recorder) outdated() bool {
	if a.current == nil {
		return true
	}
	latest := a.database.LastServer()
	return latest != nil && latest.Session != a.current.Server.Session
}

func (a *Recorder) prepare(ctx context.Context) error {
	r, err := a.newRecord(ctx)
	if err != nil {
		return err
	}
	// In this order, a concurrent local acknowledgement either is of an earlier row or withdraws the record.
	a.mayExist.Store(true)
	r.From = max(a.WAL().State().Next, 1)
	a.next = r
	return nil
}

// Withdraw must succeed before a client is told of rows that only this disk has.
// Its error has no kind, because callers take most kinds to mean that nothing was written.
func (a *Recorder) Withdraw(ctx context.Context) error {
	if !a.mayExist.Load() {
		return nil
	}
	var err error
	lockErr := a.marks.WithLock(ctx, func() { err = a.remove() })
	if err = errors.Join(lockErr, err); err != nil {
		return fmt.Errorf("rows were written to %s, but cannot be acknowledged until %s is deleted there; retry: %s", a.Dir, File, err.Error())
	}
	return nil
}

func (a *Recorder) remove() error {
	if !a.mayExist.Load() {
		return nil
	}
	a.current, a.next = nil, nil
	a.unsaved.Store(false)
	if err := a.FS.Remove(filepath.Join(a.Dir, File)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := a.FS.SyncDir(a.Dir); err != nil {
		return err
	}
	if err := a.shard.StoppedBy(); err != nil {
		return err // the directory may have moved to the quarantine with its record
	}
	a.mayExist.Store(false)
	return nil
}
