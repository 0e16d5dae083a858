package main

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// servingWriter is a writer that is not ready while its disk is too full for appends,
// which are refused then: a probe should send them elsewhere. Nor is it one whose catalog a
// newer build has migrated: it acknowledges what still comes as while the catalog is away,
// until its lease is over (03 §1), and can publish none of it.
type servingWriter struct {
	*localtier.Writer
	dir     string
	least   int64             // negative: not checked
	newer   func() error      // nil: nobody looks
	stale   func() error      // nil: not checked
	beside  *node.RewriteRoom // of the auditor beside it; nil: it looks at no disk
	buckets func() error      // why uploads are suspended; may be nil
}

func (s *service) serving(w *localtier.Writer) servingWriter {
	return servingWriter{Writer: w, dir: s.tier.Dir, least: s.flags.writer.MinFreeDisk, newer: s.tier.newer, beside: s.room, buckets: s.tier.BucketsVerified, stale: s.tier.Stale}
}

// errFullDisk is why a writer is not ready.
var errFullDisk = errors.New("the disk is full")

// Ready is nil while every shard takes rows.
func (w servingWriter) Ready() error {
	err := errors.Join(w.Writer.Ready(), w.room())
	if err == nil && w.stale != nil {
		err = w.stale()
	}
	if w.buckets != nil {
		err = errors.Join(err, w.buckets())
	}
	if w.newer != nil {
		err = errors.Join(err, w.newer())
	}
	return err
}

func (w servingWriter) room() error {
	if w.least < 0 {
		return nil
	}
	free, err := node.FreeSpace(w.dir)
	if err != nil {
		return err
	}
	if free < w.least {
		return fmt.Errorf("%w: %s has %s left, --min-free-disk is %s: appends are rejected until space is freed%s", errFullDisk, w.dir, bytesText(free), bytesText(w.least), w.also())
	}
	return nil
}

// also is what else waits for room.
func (w servingWriter) also() string {
	if w.beside.Held() == "" {
		return ""
	}
	return ", and compaction is paused"
}
