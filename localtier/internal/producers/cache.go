package producers

import (
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func (w *Window) cachedProducersPath(chain segment.Chain) string {
	return filepath.Join(w.opts.CacheDir, chain.String())
}

// cachedProducers returns the local copy of a closed chain's producers, or nil if there is none.
func (w *Window) cachedProducers(row catalog.ChainRow) *segment.Producers {
	if w.opts.CacheDir == "" {
		return nil
	}
	body, err := wal.ReadFile(w.FS, w.cachedProducersPath(row.Chain), segment.MaxHeadBytes)
	if err != nil {
		return nil
	}
	saved, err := segment.DecodeProducerRecord(body)
	if err != nil || saved.UUID != row.LastUUID || saved.Segment != row.AbsorbedEnd-1 {
		return nil
	}
	table := segment.NewProducers(saved.Producers)
	table.AddDigests(saved.Digests...)
	return table
}

// cacheProducers keeps a closed chain's producers for later starts, also without the bucket.
func (w *Window) cacheProducers(row catalog.ChainRow, table *segment.Producers) {
	if w.opts.CacheDir == "" || row.NextSeq <= 1 {
		return
	}
	body, err := segment.EncodeProducerRecord(segment.ProducerRecord{
		Segment: row.AbsorbedEnd - 1, UUID: row.LastUUID, Producers: table.List(), Digests: table.Digests(),
	})
	if err == nil {
		err = w.FS.MkdirAll(w.opts.CacheDir)
	}
	if err == nil {
		err = wal.ReplaceFile(w.FS, w.cachedProducersPath(row.Chain), body)
	}
	if err != nil {
		w.Logger.Warn("cannot save the producers of a closed shard; a restart will need the bucket", "chain", row.Chain.String(), "error", err)
	}
}
