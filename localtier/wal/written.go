package wal

import (
	"errors"
	"io"

	"github.com/strandline/strandline/segment"
)

// Written describes frames that are in the open segment's file, and whose fdatasync has not returned.
// The log never takes them back or reuses their seqs, because a failed fdatasync poisons it.
// A power cut can still remove them, so the owner must compare any copy with the log after Open.
type Written struct {
	End         Offset
	First, Next segment.Seq
}

// Copier copies frames elsewhere while the disk syncs them; see AppendOptions.Copy. Its methods are
// called on the committer's goroutine. They must not block and must not call the log.
type Copier interface {
	// Written reports frames that Log.ReadWritten can now read.
	Written(Written)
	// Synced reports that those frames are durable, and that their tickets are done.
	Synced()
}

// offerCopy reports whether it has announced the run. A run with a Seal is copied once it is durable.
func (l *Log) offerCopy(r *run, end int64) bool {
	if !r.copy || r.seal || l.cfg.Copier == nil {
		return false
	}
	written := Written{End: Offset{l.durable.start.ID, r.uuid, end}, First: l.durable.next, Next: l.durable.next + r.rows}
	l.mu.Lock()
	l.copied = copiedFile{l.file, written.End}
	l.mu.Unlock()
	l.cfg.Copier.Written(written)
	return true
}

// copiedFile is the committer's file, with the end of the last frames that it has announced.
type copiedFile struct {
	file File
	end  Offset
}

// ReadWritten fills p from an offset of a segment. The bytes must be durable, or announced to the Copier.
func (l *Log) ReadWritten(id segment.ID, p []byte, off int64) error {
	l.mu.Lock()
	open := l.copied
	l.mu.Unlock()
	if open.end.Segment == id && off+int64(len(p)) <= open.end.Byte {
		// This fails if a Seal has closed the file meanwhile. The bytes are then durable.
		if n, _ := open.file.ReadAt(p, off); n == len(p) {
			return nil
		}
	}
	file, err := l.OpenSegment(id)
	if err != nil {
		return err
	}
	_, err = io.ReadFull(io.NewSectionReader(file, off, int64(len(p))), p)
	return errors.Join(err, file.Close())
}
