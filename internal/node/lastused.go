package node

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

const (
	// lastUsedFile and producersDir, below --dir, let a writer restart while its bucket is unreachable.
	lastUsedFile = "buckets.json"
	producersDir = "producers"

	lastUsedVersion = 1
	// saveEvery bounds how far the saved witness lags the one that the process has seen.
	saveEvery = 5 * time.Second
)

// lastUsed records the buckets that a writer checked against its catalog.
type lastUsed struct {
	Version    int               `json:"version"`
	Deployment segment.UUID      `json:"deployment"`
	Primaries  map[string]string `json:"primaries"` // the first bucket of each class, except directories
	Generation uint32            `json:"witness_generation"`
	Count      uint64            `json:"witness_count"`
	Nonce      string            `json:"witness_nonce"`
}

func (l *lastUsed) mark() witness.Mark {
	return witness.Mark{Generation: l.Generation, Count: l.Count, Nonce: l.Nonce}
}

// readLastUsed returns the zero value if there is no valid record. The start then needs the bucket.
func readLastUsed(dir string) (l lastUsed) {
	body, err := os.ReadFile(filepath.Join(dir, lastUsedFile))
	if err != nil || json.Unmarshal(body, &l) != nil || l.Version != lastUsedVersion {
		return lastUsed{}
	}
	return l
}

// write replaces the record atomically. Several writers with fixed shards may share a directory.
func (l *lastUsed) write(dir string) error {
	f, err := os.CreateTemp(dir, lastUsedFile+".*.tmp")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(f).Encode(l), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, lastUsedFile))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// remotePrimaries names the first bucket of each class, unless it is a directory.
func remotePrimaries(classes objstore.Classes) map[string]string {
	names := map[string]string{}
	for class, set := range classes {
		if _, local := bare(set.First().Driver()).(*fsstore.Driver); !local {
			names[class] = set.First().Name()
		}
	}
	return names
}

// keepLastUsed saves the record now, and again whenever the witness has advanced. It also keeps
// checking the buckets that were unreachable, even if no request needs them.
func (n *Node) keepLastUsed(ctx context.Context) {
	now := lastUsed{Version: lastUsedVersion, Deployment: n.Deployment, Primaries: remotePrimaries(n.Classes)}
	if len(now.Primaries) == 0 {
		return
	}
	n.producerCache = filepath.Join(n.Dir, producersDir)
	saved, warned := n.lastUsed, false
	save := func() {
		mark := n.Witness.Published()
		if saved.Deployment == now.Deployment && saved.mark() == mark && maps.Equal(saved.Primaries, now.Primaries) {
			return
		}
		now.Generation, now.Count, now.Nonce = mark.Generation, mark.Count, mark.Nonce
		err := now.write(n.Dir)
		if err == nil {
			saved = now
		} else if !warned {
			n.log().Warn("cannot record the buckets in use; a restart may need the bucket", "dir", n.Dir, "error", err)
		}
		warned = err != nil
	}
	save()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		wakeup.Poll{Every: saveEvery}.Repeat(ctx, func() {
			save()
			for _, a := range n.deferred {
				a.begin()
			}
		})
		save()
	}()
	n.OnClose(func() error { cancel(); <-done; return nil })
}
