package wal

import (
	"errors"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/segment"
)

// A writer frees its disk by publishing, so recovering, sealing and checkpointing must work
// without free space.

// adoptInPlace replaces adoptNewest's copy when that does not fit. It writes the valid prefix over
// itself, which makes its pages dirty again, so that the fsync covers any that an earlier failed
// fsync dropped. The bytes do not change, so a crash at any point loses no durable frame.
func (l *Log) adoptInPlace(path string, p position) error {
	f, err := l.fs.OpenWrite(path)
	if err != nil {
		return &failure{op: "open", path: path, err: err}
	}
	digest := xxhash.New()
	if err = f.Truncate(p.end); err == nil {
		err = copyBytes(f, f, p.end, digest)
	}
	if err != nil {
		return &failure{op: "rewrite", path: path, err: errors.Join(err, f.Close())}
	}
	sum := prefixDigest{digest.Sum64(), true}
	// The previous process may have died before the file's name was durable.
	if err := errors.Join(l.checkVouched(p, sum), l.timedSync(f), l.syncDirectory()); err != nil {
		return &failure{op: "rewrite", path: path, err: errors.Join(err, f.Close()), final: true}
	}
	l.file, l.digest, l.filled = f, *digest, 0
	l.mu.Lock()
	l.prefix = sum
	l.mu.Unlock()
	return nil
}

// withLastBlock runs a write that needs at most one new block. On a full disk it deletes the spare
// files and index.json, which is a cache, and tries again. The last resort is the block that holds
// the PID in LOCK, which only messages use.
func (l *Log) withLastBlock(write func() error) error {
	err := l.freed(write())
	if !errors.Is(err, ErrFull) {
		return err
	}
	l.index.Lock()
	defer l.index.Unlock()
	if rerr := l.fs.Remove(filepath.Join(l.dir, segment.IndexFile)); rerr != nil && !vanished(rerr) {
		return errors.Join(err, rerr)
	}
	if err = classify(write()); !errors.Is(err, ErrFull) {
		return err
	}
	lock, lerr := l.fs.OpenWrite(filepath.Join(l.dir, segment.LockFile))
	if lerr != nil || errors.Join(lock.Truncate(0), lock.Close()) != nil {
		return err
	}
	return write()
}

// saveTorn keeps an interrupted write for inspection, if it fits.
func (l *Log) saveTorn(id segment.ID, cut []byte) error {
	err := keepTorn(l.fs, l.dir, id, cut)
	if errors.Is(err, ErrFull) {
		l.cfg.Logger.Warn("the disk is full; discarding an interrupted write without saving a copy", "segment", id, "bytes", len(cut), "dir", l.dir)
		return nil
	}
	return err
}
